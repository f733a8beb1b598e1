package cluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"

	"pim-ssh/cluster/storage"
)

// TestDamagedOrSwappedDataFilesAreRefused takes parts away, cuts, swaps and alters them.
func TestDamagedOrSwappedDataFilesAreRefused(t *testing.T) {
	for name, harm := range map[string]func(*testing.T, *singleNode){
		"raft.db vanished while events and snapshots remain": func(t *testing.T, l *singleNode) {
			remove(t, l.file(storage.RaftFile))
		},
		"events.db vanished": func(t *testing.T, l *singleNode) {
			remove(t, l.file(storage.EventsFile))
		},
		"the disk's own id vanished": func(t *testing.T, l *singleNode) { remove(t, l.file("disk")) },
		"the snapshots vanished": func(t *testing.T, l *singleNode) {
			remove(t, l.file(storage.SnapshotsDir))
		},
		"raft.db is cut short":   func(t *testing.T, l *singleNode) { cut(t, l.file(storage.RaftFile)) },
		"events.db is cut short": func(t *testing.T, l *singleNode) { cut(t, l.file(storage.EventsFile)) },
		"raft.db is empty": func(t *testing.T, l *singleNode) {
			truncate(t, l.file(storage.RaftFile), 0)
		},
		"raft.db is another broker's":   func(t *testing.T, l *singleNode) { swap(t, l, storage.RaftFile) },
		"events.db is another broker's": func(t *testing.T, l *singleNode) { swap(t, l, storage.EventsFile) },
		"a byte of a raft entry is altered": func(t *testing.T, l *singleNode) {
			alter(t, l.file(storage.RaftFile), []byte(`"FileRequest"`))
		},
		"the newest snapshot is altered": alterSnapshot,
	} {
		t.Run(name, func(t *testing.T) {
			l := newSingleNode(t)
			l.propose(l.refusal())
			if err := l.node.raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
			l.propose(l.refusal())
			l.close()
			harm(t, l)
			node, err := Open(l.config())
			if err == nil {
				node.Close()
			}
			if !errors.Is(err, storage.ErrDamaged) {
				t.Errorf("got %v, want ErrDamaged", err)
			}
		})
	}
}

func TestAlteredEventIsNoticedOnReplay(t *testing.T) {
	l := newSingleNode(t)
	l.propose(l.refusal())
	l.close()
	alter(t, l.file(storage.EventsFile), []byte(`"StatementRefused"`))
	node, err := Open(l.config()) // the newest event is looked at
	if err == nil {
		defer node.Close()
		node.Ready(t.Context())
		err = node.Err()
	}
	if !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

func TestAnEmptyDirectoryIsNotBootstrapped(t *testing.T) {
	l := &singleNode{t: t, dir: t.TempDir()}
	if _, err := Open(l.config()); !errors.Is(err, storage.ErrEmpty) {
		t.Errorf("got %v, want ErrEmpty", err)
	}
}

func TestOpeningLockedDataDirectoryTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSingleNode(t)
		start := time.Now()
		if _, err := Open(l.config()); !errors.Is(err, bolterrors.ErrTimeout) {
			t.Errorf("got %v, want a lock timeout", err)
		}
		if took := time.Since(start); took > 6*time.Second {
			t.Errorf("it took %s", took)
		}
	})
}

func TestDataFilesHaveMode0600(t *testing.T) {
	l := newSingleNode(t)
	for _, name := range []string{"disk", storage.RaftFile, storage.EventsFile} {
		info, err := os.Stat(l.file(name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %o", name, info.Mode().Perm())
		}
	}
}

// TestDamageFoundWhileRunningStopsTheBroker alters an event of long ago under a broker that runs: whoever asks for it
// gets nothing, the broker stops, and no start takes the disk.
func TestDamageFoundWhileRunningStopsTheBroker(t *testing.T) {
	l := newSingleNode(t)
	for range 10 {
		l.propose(l.refusal())
	}
	events, _, err := l.node.Events(3, 1)
	if err != nil {
		t.Fatal(err)
	}
	first := events[0]
	if err := l.node.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	l.restart() // on the snapshot: it reads none of them
	flipByteInPlace(t, l.file(storage.EventsFile), first)
	if events, _, err := l.node.Events(0, 100); err == nil {
		t.Fatalf("%d events", len(events))
	}
	<-l.node.Failed()
	if !errors.Is(l.node.Err(), storage.ErrDamaged) {
		t.Errorf("it stopped for %v", l.node.Err())
	}
	l.close()
	if _, err := Open(l.config()); !errors.Is(err, storage.ErrDamaged) ||
		!strings.Contains(err.Error(), "event 3 was altered") {
		t.Errorf("a start says %v", err)
	}
}

// flipByteInPlace flips one bit in the middle of every occurrence of text in a file. It writes in place, so a process that
// has the file open sees the change.
func flipByteInPlace(t *testing.T, path string, text []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for from := 0; ; {
		at := bytes.Index(data[from:], text)
		if at < 0 {
			return
		}
		from += at + len(text)
		middle := int64(from - len(text)/2)
		if _, err := file.WriteAt([]byte{data[middle] ^ 1}, middle); err != nil {
			t.Fatal(err)
		}
	}
}

func remove(t *testing.T, path string) {
	t.Helper()
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
}

func cut(t *testing.T, path string) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	truncate(t, path, min(info.Size(), 12<<10))
}

func truncate(t *testing.T, path string, size int64) {
	t.Helper()
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
}

func swap(t *testing.T, l *singleNode, name string) {
	t.Helper()
	other := newSingleNode(t)
	other.close()
	if err := os.Rename(other.file(name), l.file(name)); err != nil {
		t.Fatal(err)
	}
}

func alterSnapshot(t *testing.T, l *singleNode) {
	t.Helper()
	states, err := filepath.Glob(filepath.Join(l.file(storage.SnapshotsDir), "*", "state.bin"))
	if err != nil || len(states) == 0 {
		t.Fatalf("found no snapshot to alter (error: %v)", err)
	}
	alter(t, states[0], []byte(`"adopted"`))
}
