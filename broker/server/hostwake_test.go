package server

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// waitForWaker waits until the waker has looked at all events.
func (s *testBroker) waitForWaker() {
	s.t.Helper()
	events := s.events()
	wait.For(s.t, "the waker has seen all events", func() bool {
		s.server.waker.mu.Lock()
		defer s.server.waker.mu.Unlock()
		return s.server.waker.next >= events
	})
}

func TestEventWakesOnlyStreamsOfAffectedHosts(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	start := s.events()
	web, unsubscribeWeb := s.server.subscribe("web1", start)
	defer unsubscribeWeb()
	db, unsubscribeDB := s.server.subscribe("db1", start)
	defer unsubscribeDB()
	s.mustSubmit(s.refusalReport("web1", s.hosts["web1"]))
	s.grant("alice", "web-deploy", "web1", brokertest.Key(t))
	s.waitForWaker()
	if next := db.skip(start); len(db.woken) > 0 || next != s.events() {
		t.Errorf("db1 was woken %d times, and goes on from %d of %d", len(db.woken), next, s.events())
	}
	events, _, err := s.server.readEvents(web.skip(start))
	s.must(err)
	if _, opened := events[0].(*event.GrantOpened); !opened || len(web.woken) == 0 {
		t.Errorf("web1 was woken %d times, and goes on from %T", len(web.woken), events[0])
	}
	s.revise(withUsers(s, 1))
	s.waitForWaker()
	if len(db.woken) == 0 {
		t.Error("a policy did not wake db1")
	}
}

// More than a batch lies between the events of this host, and its waker is the second that the broker runs.
func TestHostStreamMissesNoEventAmongManyUnrelatedOnes(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	_, unsubscribe := s.server.subscribe("db1", 0)
	unsubscribe()
	after := s.events() - 1
	stream, err := watchAsHost(t.Context(), s.hostClient("web1"), &after)
	s.must(err)
	defer stream.Close()
	grant := s.grant("alice", "web-deploy", "web1", brokertest.Key(t))
	s.addUnrelatedEvents(batch + 1)
	s.mustSubmit(s.endOf("dave", grant, statement.Revoke))
	if frames := s.frames(stream, 2); frames[0].Dossier == nil || frames[1].Ended == nil {
		t.Errorf("got %+v", frames)
	}
}

// A stream may see the new list of blocks before it has read their event, and then waits for nothing but the waker.
func TestBlockAndUnblockWakeEveryHostStream(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	for _, lift := range []bool{false, true} {
		sub, unsubscribe := s.server.subscribe("db1", s.events())
		s.block("alice", lift, s.deployment.Chain.Current().People["alice"].Keys...)
		s.waitForWaker()
		if len(sub.woken) == 0 {
			t.Errorf("lift %t: db1 was not woken", lift)
		}
		unsubscribe()
	}
}
