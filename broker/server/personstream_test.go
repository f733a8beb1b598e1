package server

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// mallory resumes a stream far back in a log whose requests the state has dropped. While a view is open no command is
// applied, so a stream that read the log inside one would stop the cluster.
func TestThreat_StreamDoesNotReadAuditLogWhileHoldingStateLock(t *testing.T) {
	const requests = 300
	reads := 0
	inView := false
	log, state := droppedRequests(t, requests)
	p := &personReader{signer: fsm.Signer{Person: "mallory"}, log: func(index uint64) ([][]byte, uint64, <-chan struct{}, error) {
		if inView {
			t.Fatal("the log is read while the state is blocked")
		}
		reads++
		end := min(index+batch, uint64(len(log)))
		return log[index:end], end, nil, nil
	}}
	inView = true
	_, err := p.frames(state, decodeAll(t, log[requests:]))
	inView = false
	if err == nil {
		t.Fatal("the log did not have to be read")
	}
	if err := p.readLog(t.Context()); err != nil {
		t.Fatal(err)
	}
	inView = true
	frames, err := p.frames(state, decodeAll(t, log[requests:]))
	if err != nil || len(frames) != 0 {
		t.Errorf("%d frames, %v", len(frames), err)
	}
	if reads > requests/batch+2 {
		t.Errorf("the log was read %d times, a batch each", reads)
	}
	if len(p.requests) != 0 {
		t.Errorf("%d of other people's requests are remembered", len(p.requests))
	}
	alice := &personReader{signer: fsm.Signer{Person: "alice"}, log: p.log}
	inView = false
	if _, err := alice.frames(state, decodeAll(t, log[requests:])); err == nil {
		t.Fatal("the log did not have to be read for alice")
	}
	if err := alice.readLog(t.Context()); err != nil {
		t.Fatal(err)
	}
	frames, err = alice.frames(state, decodeAll(t, log[requests:]))
	if err != nil || len(frames) != requests {
		t.Errorf("alice gets %d of %d expiries of her requests: %v", len(frames), requests, err)
	}
}

// droppedRequests is a log in which alice's requests are filed and then all expire, and a state that holds none of
// them.
func droppedRequests(t *testing.T, n int) ([][]byte, *fsm.State) {
	t.Helper()
	deployment := brokertest.New(t, nil)
	ask := deployment.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), nil)
	var log [][]byte
	add := func(e event.Event) {
		leaf, err := event.Encode(e)
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, leaf)
	}
	ids := make([]broker.RequestID, n)
	for i := range ids {
		ids[i] = broker.StemOf(statement.HashOf([]byte{byte(i), byte(i >> 8)})).Request()
		add(&event.RequestFiled{Header: eventHead(len(log), "RequestFiled"), Request: ids[i], Person: "alice",
			Role: "db-admin", Proof: ask})
	}
	for _, id := range ids {
		add(&event.RequestExpired{Header: eventHead(len(log), "RequestExpired"), Request: id})
	}
	return log, fsm.NewState()
}

func eventHead(index int, kind broker.EventKind) event.Header {
	return event.Header{V: event.Version, Index: uint64(index), At: brokertest.Now(), Kind: kind}
}

func decodeAll(t *testing.T, leaves [][]byte) []event.Event {
	t.Helper()
	events := make([]event.Event, len(leaves))
	for i, leaf := range leaves {
		var err error
		if events[i], err = event.Decode(leaf); err != nil {
			t.Fatal(err)
		}
	}
	return events
}
