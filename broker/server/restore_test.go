package server

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// restore returns dave's signed restore of the audit log at its current size.
func (s *testBroker) restore() statement.Proof {
	return s.deployment.Sign(statement.Restore{Head: s.deployment.Head(statement.KindRestore, "dave"), Epoch: 1,
		Size: s.events(), Root: statement.HashOf([]byte("root")),
		Why: "all disks burnt"}, "dave")
}

// A restore begins on the brokers' disks: nobody can file one, operators included.
func TestRestoreCannotBeSubmittedThroughAPI(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	before := s.events()
	s.mustRefuse(s.restore(), broker.Denied)
	if after := s.events(); after != before {
		t.Errorf("%d events became %d", before, after)
	}
}

// A host must get the restore before any dossier or beat, wherever its stream begins: what it learned before may be
// missing from the record.
func TestHostIsToldOfARestoreFromBackupBeforeAnyOtherUpdate(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	restore := s.restore()
	command, err := fsm.CommandFor(restore, brokertest.Now())
	s.must(err)
	_, err = s.node.Propose(t.Context(), command)
	s.must(err)
	for from := range s.events() + 3 {
		var after *uint64
		if from > 0 {
			at := from - 1
			after = &at
		}
		stream, err := watchAsHost(t.Context(), s.hostClient("db1"), after)
		s.must(err)
		restored := false
		for {
			frame, err := stream.Next()
			s.must(err)
			if frame.Restore != nil && frame.Restore.Hash() == restore.Hash() {
				restored = true
			}
			if (frame.Dossier != nil || frame.Beat != 0) && !restored {
				t.Fatalf("after %v the host gets %+v first", after, frame)
			}
			if frame.Dossier != nil && frame.Dossier.Ended == nil {
				t.Errorf("after %v a grant from before is shown as live", after)
			}
			if frame.Beat != 0 {
				break
			}
		}
		stream.Close()
	}
	stream, err := s.clientOf("dave").Watch(t.Context(), nil)
	s.must(err)
	defer stream.Close()
	for found := false; !found; {
		frame, err := stream.Next()
		s.must(err)
		if frame.Beat != 0 {
			t.Fatal("the operator's own stream does not hold the epoch")
		}
		event, err := event.Decode(frame.Event)
		s.must(err)
		found = event.Head().Kind == "EpochBegun"
	}
}
