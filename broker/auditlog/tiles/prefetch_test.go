package tiles

import (
	"errors"
	"io/fs"
	"sync/atomic"
	"testing"
)

func TestPrefetchReadsEachFileOnce(t *testing.T) {
	r := newMemoryLog(t)
	r.grow(testLeaves(1100))
	var direct, ahead atomic.Int64
	counted := func(n *atomic.Int64) func(string) ([]byte, error) {
		return func(name string) ([]byte, error) {
			n.Add(1)
			return r.source()(name)
		}
	}
	_, err := ReadAfter(Edge{}, Prefetch(counted(&direct), counted(&ahead), r.head.Size), r.head, func(uint64, []byte) {})
	if err != nil || ahead.Load() != 6 || int(direct.Load()) != len(r.files)-6 {
		t.Errorf("of %d files, %d were read directly and %d ahead: %v", len(r.files), direct.Load(), ahead.Load(), err)
	}
}

func TestAuditLogIsStillReadIfPrefetchingFails(t *testing.T) {
	r := newMemoryLog(t)
	r.grow(testLeaves(600))
	missing := func(string) ([]byte, error) { return nil, fs.ErrNotExist }
	if _, err := ReadAfter(Edge{}, Prefetch(r.source(), missing, r.head.Size), r.head, func(uint64, []byte) {}); err != nil {
		t.Error(err)
	}
}

func TestReadReportsWhichPrefetchedTileWasAltered(t *testing.T) {
	for _, name := range []string{"tile/entries/001", "tile/0/001"} {
		honest := newMemoryLog(t)
		lying := newMemoryLog(t)
		honest.grow(testLeaves(600))
		lying.grow(testLeaves(600))
		lying.files[name].Data[5] ^= 1
		_, err := ReadAfter(Edge{}, Prefetch(honest.source(), lying.source(), honest.head.Size), honest.head, func(uint64, []byte) {})
		if fault, is := errors.AsType[*Fault](err); !is || fault.Where != name {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestPrefetchingStopsAfterAVeryLargeEventFile(t *testing.T) {
	large := func(string) ([]byte, error) { return make([]byte, 50<<20), nil }
	empty := func(string) ([]byte, error) { return nil, nil }
	source := Prefetch(large, empty, 1100)
	for _, name := range []string{"tile/entries/000", "tile/entries/001"} {
		if data, _ := source(name); len(data) == 0 {
			t.Errorf("%s was prefetched", name)
		}
	}
}
