package server

import (
	"slices"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// removalOf returns dave's signed removal of the host that has this name now.
func (s *testBroker) removalOf(name statement.HostName) statement.Proof {
	s.t.Helper()
	return s.deployment.Sign(statement.Removal{Head: s.deployment.Head(statement.KindRemoval, "dave"), Name: name,
		Identity: s.identityOf(name), Why: "INC-50 its disk was stolen"}, "dave")
}

func (s *testBroker) identityOf(name statement.HostName) statement.Key {
	s.t.Helper()
	var key statement.Key
	s.must(s.node.ReadLinearizable(s.t.Context(), func(state *fsm.State) {
		host, _ := state.Host(name)
		key = host.Identity
	}))
	return key
}

// A removed host gets the removal at once on an open stream, and whenever it connects again, wherever its stream
// begins. When another machine has its name by then, it gets nothing of that machine's grants.
func TestRemovedHostReceivesOnlyItsRemovalNotice(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	gone := s.hostClient("db1")
	early, err := watchAsHost(t.Context(), gone, nil)
	s.must(err)
	s.frames(early, 2)
	removal := s.removalOf("db1")
	s.mustSubmit(removal)
	s.enrol("db1", "db")
	s.revise(func(doc *policy.Document) { doc.Operators = []statement.Person{"frank"} })
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")

	untilRemoval := func(stream *api.Stream) (policies int) {
		t.Helper()
		for {
			frame, err := stream.Next()
			s.must(err)
			switch {
			case frame.Policy != nil:
				policies++
			case frame.Removal != nil && frame.Removal.Hash() == removal.Hash():
				if frame, err := stream.Next(); err == nil {
					t.Errorf("after its removal it gets %+v", frame)
				}
				return policies
			case frame.Blocks == nil && (frame.Beat == 0 || frame.Index == nil):
				t.Fatalf("it gets %+v", frame)
			}
		}
	}
	untilRemoval(early)
	for from := range s.events() + 2 {
		var after *uint64
		if from > 0 {
			at := from - 1
			after = &at
		}
		stream, err := watchAsHost(t.Context(), gone, after)
		s.must(err)
		if policies := untilRemoval(stream); from == 0 && policies != 2 {
			t.Errorf("from the beginning it gets %d policies", policies)
		}
		stream.Close()
	}
	again, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	defer again.Close()
	if frames := s.frames(again, 3); frames[2].Dossier == nil {
		t.Errorf("the machine that has the name now gets %+v", frames[2])
	}
}

// blockedEvents blocks Events until its gate is closed.
type blockedEvents struct {
	Cluster
	gate atomic.Pointer[chan struct{}] // Events returns once it is closed
}

func (c *blockedEvents) Events(index uint64, limit int) ([][]byte, <-chan struct{}, error) {
	if gate := c.gate.Load(); gate != nil {
		<-*gate
	}
	return c.Cluster.Events(index, limit)
}

// The first beat is due when a host is removed while its stream opens. It must not follow the removal either.
func TestNoHeartbeatIsSentAfterHostRemoval(t *testing.T) {
	events := &blockedEvents{}
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		events.Cluster = server.cluster
		server.cluster = events
	})
	removal := s.removalOf("db1")
	opened := make(chan struct{})
	events.gate.Store(&opened)
	stream, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	defer stream.Close()
	s.mustSubmit(removal)
	close(opened)
	for frame, err := stream.Next(); ; frame, err = stream.Next() {
		s.must(err)
		if frame.Removal != nil {
			break
		}
	}
	if frame, err := stream.Next(); err == nil {
		t.Errorf("after its removal it gets %+v", frame)
	}
}

// TestHostListIncludesSignedRemovalsAndKeyChanges checks that people get both as they were signed.
func TestHostListIncludesSignedRemovalsAndKeyChanges(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	removal := s.removalOf("web1")
	s.mustSubmit(removal)
	keys := []statement.Key{signtest.Public(brokertest.Key(t))}
	s.submitReport("db1", statement.Report{What: statement.HostKeysChanged, HostKeys: keys})
	shown, err := s.clientOf("mallory").Hosts(t.Context())
	s.must(err)
	if len(shown.Hosts) != 1 || shown.Hosts[0].Rekeyed == nil {
		t.Fatalf("hosts %+v", shown.Hosts)
	}
	opened, err := statement.Open(*shown.Hosts[0].Rekeyed)
	s.must(err)
	if output := opened.Body.(statement.Report); !slices.Equal(output.HostKeys, keys) || output.Host != "db1" {
		t.Errorf("it says %+v", output)
	}
	if len(shown.Removed) != 1 || shown.Removed[0].Hash() != removal.Hash() {
		t.Errorf("removed %+v", shown.Removed)
	}
}
