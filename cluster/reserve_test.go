package cluster

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/cluster/storage"
)

// TestFailedWriteStopsTheNode fails one write of each kind: the node stops, writes nothing more, and its disk is not
// used again.
func TestFailedWriteStopsTheNode(t *testing.T) {
	for _, at := range []Point{PointLog, PointEvents, PointSnapshot} {
		t.Run(string(at), func(t *testing.T) {
			l := newSingleNode(t)
			l.close()
			failing := false
			tried := 0
			config := l.config()
			config.Seams.Write = func(point Point, do func() error) error {
				if !failing || point != at {
					return do()
				}
				tried++
				return syscall.EIO
			}
			node := openNode(t, config)
			l.node = node
			if err := node.raft.Barrier(0).Error(); err != nil {
				t.Fatal(err)
			}
			if err := node.machine.flush(); err != nil {
				t.Fatal(err)
			}
			_, events := l.digest()
			want := broker.Unavailable
			if at == PointEvents { // the command is in raft's log, so it is answered before this write
				want = broker.Missing
				events++
			}
			failing = true
			if at == PointSnapshot {
				node.raft.Snapshot().Error()
			} else if _, err := l.propose(l.refusal()); broker.KindOf(err) != want {
				t.Errorf("it answered %v", err)
			}
			<-node.Failed()
			if _, err := l.propose(l.refusal()); broker.KindOf(err) != broker.Unavailable {
				t.Errorf("it answered %v afterwards", err)
			}
			node.raft.Apply([]byte("x"), 0)
			if tried != 1 || !errors.Is(node.Err(), syscall.EIO) {
				t.Errorf("tried %d times; %v", tried, node.Err())
			}
			l.close()
			if _, err := Open(l.config()); !errors.Is(err, storage.ErrDamaged) {
				t.Errorf("the next start says %v", err)
			}
			if _, saved := l.salvage(); uint64(len(saved)) != events {
				t.Errorf("an export has %d of %d events", len(saved), events)
			}
			if _, err := os.Stat(l.file("damaged")); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestFullDiskDoesNotStopNode has a write fail for lack of room: the node goes on.
func TestFullDiskDoesNotStopNode(t *testing.T) {
	l := newSingleNode(t)
	l.close()
	full := false
	config := l.config()
	config.Seams.Write = func(point Point, do func() error) error {
		if full && point == PointLog {
			return &fs.PathError{Op: "write", Path: storage.RaftFile, Err: syscall.ENOSPC}
		}
		return do()
	}
	l.node = openNode(t, config)
	full = true
	if _, err := l.propose(l.refusal()); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("it answered %v", err)
	}
	full = false
	if err := l.node.Ready(t.Context()); err != nil || l.node.raft.State() != raft.Leader {
		t.Fatal(err)
	}
	if _, err := l.propose(l.refusal()); broker.KindOf(err) != broker.Missing {
		t.Errorf("with room again it answered %v", err)
	}
}
