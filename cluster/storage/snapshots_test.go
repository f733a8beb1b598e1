package storage

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// TestSupersededSnapshotIsNotReportedAsDamage completes a slow snapshot after newer ones, one of which came from the
// leader: raft takes it away at once, which says nothing against the disk. One that is gone without that does.
func TestSupersededSnapshotIsNotReportedAsDamage(t *testing.T) {
	for name, newer := range map[string]int{"as many as are kept": keptSnapshots,
		"one too few, and it vanishes": keptSnapshots - 1} {
		t.Run(name, func(t *testing.T) {
			var failed error
			dir := t.TempDir()
			kept, err := OpenSnapshots(dir, &FailStop{Dir: dir, Fail: func(err error) { failed = err }}, t.Output())
			if err != nil {
				t.Fatal(err)
			}
			_, transport := raft.NewInmemTransport("b1")
			begun := func(index uint64) raft.SnapshotSink {
				sink, err := kept.Create(1, index, 5, raft.Configuration{}, 1, transport)
				if err == nil {
					_, err = sink.Write([]byte("state"))
				}
				if err != nil {
					t.Fatal(err)
				}
				return sink
			}
			slow := begun(44)
			for i := range newer {
				if err := begun(uint64(50 + i)).Close(); err != nil {
					t.Fatal(err)
				}
			}
			if newer < keptSnapshots {
				slow = vanishingSink{slow, filepath.Join(dir, SnapshotsDir, slow.ID()), kept}
			}
			if err := slow.Close(); (err == nil) != (newer == keptSnapshots) || !errors.Is(failed, err) {
				t.Errorf("%v; the broker stops for %v", err, failed)
			}
		})
	}
}

// Sealing and dropping each ask for a snapshot, and the leader may send one, all at the same moment and index.
func TestSnapshotsInSameMillisecondAreNotReportedAsDamage(t *testing.T) {
	for name, together := range map[string]bool{"one after the other": false, "together": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				kept, err := OpenSnapshots(dir, &FailStop{Dir: dir}, t.Output())
				if err != nil {
					t.Fatal(err)
				}
				_, transport := raft.NewInmemTransport("b1")
				var writers, begun sync.WaitGroup
				begun.Add(2)
				for range 2 {
					writers.Go(func() {
						sink, err := kept.Create(1, 44, 5, raft.Configuration{}, 1, transport)
						begun.Done()
						if together {
							begun.Wait()
						}
						if err == nil {
							err = sink.Close()
						}
						if err != nil {
							t.Error(err)
						}
					})
					if !together {
						writers.Wait()
					}
				}
				writers.Wait()
				if left, err := os.ReadDir(kept.dir); err != nil || len(left) != 2 {
					t.Errorf("%v; there are %v", err, left)
				}
			})
		})
	}
}

// vanishingSink is a snapshot sink whose directory is deleted as soon as raft has completed the snapshot.
type vanishingSink struct {
	raft.SnapshotSink
	dir  string
	kept CheckedSnapshots
}

func (v vanishingSink) Close() error {
	inner := v.SnapshotSink.(checkedSink)
	return checkedSink{deletingSink{inner.SnapshotSink, v.dir}, v.kept}.Close()
}

type deletingSink struct {
	raft.SnapshotSink
	dir string
}

func (l deletingSink) Close() error { return errors.Join(l.SnapshotSink.Close(), os.RemoveAll(l.dir)) }

// Raft's Close can fail after it has moved the snapshot into place, for example when it syncs the directory.
func TestCompleteSnapshotIsKeptWhenCloseFailsLate(t *testing.T) {
	kept, err := OpenSnapshots(t.TempDir(), &FailStop{}, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	sink, err := kept.Create(1, 44, 5, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write([]byte("state")); err != nil {
		t.Fatal(err)
	}
	checked := sink.(checkedSink)
	err = checked.finish(func() error { return errors.Join(checked.SnapshotSink.Close(), syscall.EIO) })
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
	_, state, err := kept.Open(sink.ID())
	if err != nil {
		t.Fatal(err)
	}
	state.Close()
}
