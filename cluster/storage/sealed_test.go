package storage

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
)

// testLog is an event log on an in-memory file system, with a list of prepared events to append to it.
type testLog struct {
	*EventLog
	t      *testing.T
	leaves [][]byte
}

// newTestLog returns an empty log with the given number of prepared events. About one in 50 is large, and one in 100 is a
// request that an archive snapshot would keep.
func newTestLog(t *testing.T, events int) *testLog {
	t.Setenv("TMPDIR", "/dev/shm")
	made := brokertest.New(t, nil).NewLog(brokertest.Now())
	for i := 1; i < events; i++ {
		switch {
		case i%100 == 1:
			made.AddRequest("alice", "root", "db1", "", "kept")
		case i%50 == 0:
			made.Add(&event.StatementRefused{Person: "bob", Proof: reportOf(0, largeEvent).Proof})
		default:
			made.Add(&event.StatementRefused{Person: "bob", Proof: reportOf(0, i%500).Proof})
		}
	}
	l := &testLog{t: t}
	l.leaves, _, _ = new(logtest.Leaves).Follow(made).Events(0, events)
	return l.onNewDisk()
}

// onNewDisk returns an empty log in a new directory, with the same prepared events.
func (l *testLog) onNewDisk() *testLog {
	other := &testLog{t: l.t, leaves: l.leaves}
	other.open(l.t.TempDir())
	l.t.Cleanup(func() { other.Close() })
	return other
}

func (l *testLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *testLog) open(dir string) {
	l.t.Helper()
	var err error
	l.EventLog, err = OpenEvents(dir)
	l.must(err)
}

func (l *testLog) restart() {
	l.t.Helper()
	l.must(l.Close())
	l.open(l.dir)
}

// growTo appends the prepared events until the log has size events. It passes them all from index 0, as raft does when it
// replays its log after a restart.
func (l *testLog) growTo(size int) { l.t.Helper(); l.must(l.Append(0, l.leaves[:size])) }

func (l *testLog) compact() {
	l.t.Helper()
	for l.NeedsCompaction() {
		l.must(l.Compact())
	}
}

func (l *testLog) archiveSnapshotOf(size int) *carryover.Snapshot {
	l.t.Helper()
	b, err := carryover.NewBuilder(nil)
	l.must(err)
	for _, leaf := range l.leaves[:size] {
		l.must(b.Add(leaf))
	}
	c, err := b.Snapshot()
	l.must(err)
	return c
}

// wantAll reopens the log, and checks that it holds exactly the prepared events from index first up to size. It also
// checks the running checksum at the bundle boundaries and around the large events.
func (l *testLog) wantAll(first, size int) {
	l.t.Helper()
	l.restart()
	read, err := l.Read(uint64(first), size)
	if err != nil || l.First() != uint64(first) || l.Len() != uint64(size) ||
		!slices.EqualFunc(read, l.leaves[first:size], bytes.Equal) {
		l.t.Fatalf("%d events from %d to %d, want %d to %d: %v", len(read), l.First(), l.Len(), first, size, err)
	}
	want := sumAfter(nothing, l.leaves[:first])
	for n := first; n <= size; n++ {
		if n%logtree.Width < 2 || n%50 < 2 || n == size {
			if sum, err := l.Sum(uint64(n)); err != nil || sum != want {
				l.t.Fatalf("wrong checksum of the first %d events (error: %v)", n, err)
			}
		}
		want = sumAfter(want, l.leaves[n:min(n+1, size)])
	}
}

func (l *testLog) wantFiles(want ...string) {
	l.t.Helper()
	if got, _ := fs.Glob(os.DirFS(filepath.Join(l.dir, EventsDir)), "*"); !slices.Equal(got, want) {
		l.t.Errorf("files %v, want %v", got, want)
	}
}

func TestLogReadsTheSameAfterEachStepOfCompaction(t *testing.T) {
	l := newTestLog(t, 7*logtree.Width+60)
	for _, size := range []int{5*logtree.Width + 3, 6 * logtree.Width, len(l.leaves)} { // a rewrite, an empty tail, a prune
		l.growTo(size)
		before := usedPart(t, filepath.Join(l.dir, EventsFile))
		for isDone := false; !isDone; l.wantAll(0, size) {
			l.must(l.Compact())
			isDone = !l.NeedsCompaction()
		}
		if first, err := l.firstKey(bucketEvents, l.Len()); err != nil || first != l.Len()/logtree.Width*logtree.Width {
			t.Errorf("of %d events, events.db has those from %d on: %v", size, first, err)
		}
		if after := usedPart(t, filepath.Join(l.dir, EventsFile)); size < 6*logtree.Width && after > before/10 {
			t.Errorf("events.db had %d bytes and has %d", before, after)
		}
		l.compact() // large events are compressed from here on
	}
	l.wantFiles("000.gz", "001.gz", "002.gz", "003.gz", "004.gz", "005.gz", "006.gz")
	if err := l.Append(300, l.leaves[301:302]); !errors.Is(err, ErrDamaged) {
		t.Errorf("another event in place of a sealed one: %v", err)
	}
}

func TestLogIsReadAndAppendedToWhileItIsCompacted(t *testing.T) {
	l := newTestLog(t, 9*logtree.Width)
	l.growTo(6 * logtree.Width)
	var others sync.WaitGroup
	others.Go(func() {
		for i := l.Len(); i < uint64(len(l.leaves)); i += 4 {
			if err := l.Append(i, l.leaves[i:i+4]); err != nil {
				t.Error(err)
			}
		}
	})
	others.Go(func() {
		for i := range uint64(300) {
			index := i * 37 % (l.Len() - 2)
			if read, err := l.Read(index, 2); err != nil || !slices.EqualFunc(read, l.leaves[index:index+2], bytes.Equal) {
				t.Errorf("event %d: %v", index, err)
			}
		}
	})
	l.compact()
	others.Wait()
	l.compact()
	l.wantAll(0, len(l.leaves))
}

func TestDeletingArchivedEventsSparesThoseThatTheArchiveSnapshotKeeps(t *testing.T) {
	whole := newTestLog(t, 3*logtree.Width+10)
	first := whole.archiveSnapshotOf(logtree.Width)
	second := whole.archiveSnapshotOf(2 * logtree.Width)
	for name, prepare := range map[string]func(*testLog){
		"an empty log":   func(*testLog) {},
		"a shorter log":  func(l *testLog) { l.growTo(300); l.compact() },
		"a plain log":    func(l *testLog) { l.growTo(len(l.leaves)) },
		"a sealed log":   func(l *testLog) { l.growTo(len(l.leaves)); l.compact() },
		"a second drop":  func(l *testLog) { l.growTo(600); l.compact(); l.must(l.Drop(first)) },
		"the same again": func(l *testLog) { l.must(l.Drop(second)) },
	} {
		t.Log(name)
		l := whole.onNewDisk()
		prepare(l)
		l.must(errors.Join(l.Drop(second), l.Drop(first)))
		l.wantAll(2*logtree.Width, max(2*logtree.Width, int(l.Len())))
		l.growTo(len(l.leaves))
		l.compact()
		l.wantAll(2*logtree.Width, len(l.leaves))
		l.wantFiles("002.gz", "carryover-512")
		if c, err := l.ArchiveSnapshot(); err != nil || !bytes.Equal(c.Bytes(), second.Bytes()) {
			t.Errorf("the carryover: %v", err)
		}
		for index := range second.Size() {
			isKept := slices.ContainsFunc(second.Kept(), func(k carryover.Kept) bool { return k.Index == index })
			read, err := l.Read(index, 1)
			if (isKept && (err != nil || !bytes.Equal(read[0], l.leaves[index]))) || (!isKept && !errors.Is(err, carryover.ErrArchived)) {
				t.Errorf("event %d, kept %t: %v", index, isKept, err)
			}
		}
		_, errRead := l.Read(0, 2)
		_, errSum := l.Sum(second.Size() - 1)
		if !errors.Is(errRead, carryover.ErrArchived) || !errors.Is(errSum, carryover.ErrArchived) {
			t.Errorf("archived events: %v; their sum: %v", errRead, errSum)
		}
	}
	if len(second.Kept()) < 3 {
		t.Errorf("only %d events are kept", len(second.Kept()))
	}
}

func TestDeletingArchivedEventsFailsIfSnapshotIsOfAnotherAuditLog(t *testing.T) {
	l := newTestLog(t, 300)
	other := newTestLog(t, 300)
	l.growTo(300)
	if err := l.Drop(other.archiveSnapshotOf(logtree.Width)); !errors.Is(err, ErrDamaged) {
		t.Errorf("Drop: %v", err)
	}
	l.wantAll(0, 300)
}

func TestQuarantiningADiskAlsoMovesItsCompactedAuditLogFiles(t *testing.T) {
	d := newTestDisk(t)
	d.refuse(logtree.Width)
	d.must(d.log.Compact())
	d.close()
	salvaged, err := Salvage(d.config.Dir)
	d.must(err)
	d.must(errors.Join(salvaged.RaftError, salvaged.Close()))
	if salvaged.State.Digest() != d.state.Digest() {
		t.Error("the salvaged events lead to another state")
	}
	to, err := Quarantine(d.config.Dir, t.TempDir(), brokertest.Now())
	d.must(errors.Join(err, Preflight(to)))
	if _, err := ReadID(d.config.Dir); !errors.Is(err, ErrEmpty) {
		t.Errorf("what is left: %v", err)
	}
	d.must(os.RemoveAll(filepath.Join(to, EventsDir)))
	if err := Preflight(to); !errors.Is(err, ErrDamaged) {
		t.Errorf("a start without the sealed files: %v", err)
	}
}
