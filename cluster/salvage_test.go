package cluster

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

func (l *singleNode) salvage() (*storage.Salvaged, [][]byte) {
	l.t.Helper()
	s, err := storage.Salvage(l.dir)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { s.Close() })
	var leaves [][]byte
	for leaf, err := range s.Events() {
		if err != nil {
			l.t.Fatal(err)
		}
		leaves = append(leaves, leaf)
	}
	return s, leaves
}

// TestRecoveryFromABrokersDiskReadsEveryEventWithoutChangingIt, before its first snapshot and after one, and stays as
// it was to the byte.
func TestRecoveryFromABrokersDiskReadsEveryEventWithoutChangingIt(t *testing.T) {
	l := newSingleNode(t)
	for _, when := range []string{"before a snapshot", "after a snapshot"} {
		for range 5 {
			l.propose(l.refusal())
		}
		digest, index := l.digest()
		l.close()
		before, err := os.ReadFile(l.file(storage.EventsFile))
		if err != nil {
			t.Fatal(err)
		}
		s, leaves := l.salvage()
		if s.State.Digest() != digest || uint64(len(leaves)) != index || s.FromRaftLog != 0 || s.RaftError != nil {
			t.Errorf("%s: %d events of %d, %d late, doubt: %v", when, len(leaves), index, s.FromRaftLog, s.RaftError)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if after, err := os.ReadFile(l.file(storage.EventsFile)); err != nil || !bytes.Equal(before, after) {
			t.Errorf("%s: %s was changed, %v", when, storage.EventsFile, err)
		}
		l.open()
		if err := l.node.raft.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecoveryFromABrokersDiskIncludesEventsThatAreOnlyInRaftLog: the leader had it from a majority and said so, and is
// gone before this broker heard.
func TestRecoveryFromABrokersDiskIncludesEventsThatAreOnlyInRaftLog(t *testing.T) {
	l := newSingleNode(t)
	l.propose(l.refusal())
	_, index := l.digest()
	l.close()
	late := l.refusal()
	command, err := fsm.CommandFor(late, brokertest.Now())
	if err != nil {
		t.Fatal(err)
	}
	command.Rules = event.Rules // which a new deployment begins under
	data, err := fsm.EncodeCommand(command)
	if err != nil {
		t.Fatal(err)
	}
	store, err := storage.OpenRaft(l.dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	last, err := store.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	if err := (storage.CheckedLog{LogStore: store}).StoreLog(&raft.Log{Index: last + 1, Term: 9, Type: raft.LogCommand,
		Data: data}); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	s, leaves := l.salvage()
	if s.FromRaftLog != 1 || s.State.Index() != index+1 || uint64(len(leaves)) != index+1 || s.RaftError != nil {
		t.Fatalf("%d late, %d events of %d, doubt: %v", s.FromRaftLog, len(leaves), index+1, s.RaftError)
	}
	e, err := event.Decode(leaves[index])
	if err != nil {
		t.Fatal(err)
	}
	if proof, _ := event.ProofOf(e); proof.Hash() != late.Hash() {
		t.Errorf("the late event is %T", e)
	}
}

// TestRecoveryFromABrokersDiskWarnsIfTheRaftLogIsMissing: what was committed here is salvaged all the same, and the
// doubt is said.
func TestRecoveryFromABrokersDiskWarnsIfTheRaftLogIsMissing(t *testing.T) {
	l := newSingleNode(t)
	asked := l.refusal()
	l.propose(asked)
	digest, _ := l.digest()
	l.close()
	for _, damage := range []func() error{
		func() error {
			alter(t, l.file(storage.RaftFile), []byte(fsm.FileRequest))
			return nil
		},
		func() error { return os.Truncate(l.file(storage.RaftFile), 3*4096) },
		func() error { return os.Remove(l.file(storage.RaftFile)) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		s, _ := l.salvage()
		if s.RaftError == nil || s.State.Digest() != digest {
			t.Errorf("doubt: %v, %d events", s.RaftError, s.State.Index())
		}
	}
}

func TestRecoveryFromABrokersDiskFailsIfItIsInUseOrDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSingleNode(t)
		if _, err := storage.Salvage(l.dir); err == nil || !strings.Contains(err.Error(), "locked by another process") {
			t.Errorf("while the broker runs: %v", err)
		}
		l.propose(l.refusal())
		l.close()
		alter(t, l.file(storage.EventsFile), []byte("StatementRefused"))
		if _, err := storage.Salvage(l.dir); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("altered: %v", err)
		}
		if _, err := storage.Salvage(t.TempDir()); !errors.Is(err, storage.ErrEmpty) {
			t.Errorf("empty: %v", err)
		}
	})
}
