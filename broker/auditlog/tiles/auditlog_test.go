package tiles

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// memoryLog is an audit log whose tiles are in memory.
type memoryLog struct {
	t     *testing.T
	files fstest.MapFS
	head  statement.LogHead
}

func newMemoryLog(t *testing.T) *memoryLog { return &memoryLog{t: t, files: fstest.MapFS{}} }

func (r *memoryLog) source() logtree.Source { return FromFS(r.files) }

// grow extends the log to cover all leaves. The test fails if that changes an existing file.
func (r *memoryLog) grow(all [][]byte) {
	r.t.Helper()
	head, files, err := Grow(r.head, r.source(), all[First(r.head.Size):])
	if err != nil {
		r.t.Fatal(err)
	}
	for _, f := range files {
		if old, there := r.files[f.Path]; there && string(old.Data) != string(f.Data) {
			r.t.Fatalf("%s changed", f.Path)
		}
		r.files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	r.head = head
}

func TestTilePathsFollowTlogTilesSpec(t *testing.T) {
	r := newMemoryLog(t)
	r.grow(testLeaves(600))
	got := slices.Sorted(func(yield func(string) bool) {
		for name := range r.files {
			if !yield(name) {
				return
			}
		}
	})
	want := []string{"tile/0/000", "tile/0/001", "tile/0/002.p/88", "tile/1/000.p/2", "tile/entries/000",
		"tile/entries/001", "tile/entries/002.p/88"}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for name, leaves := range map[string]bool{"tile/0/x001/067": false, "tile/entries/x001/067.p/3": true} {
		if got, err := CheckPath(name); err != nil || got != leaves {
			t.Errorf("%s: %v %v", name, got, err)
		}
	}
	for _, name := range []string{"", "tile", "tile/", "tile/8/0/000", "tile/data/000", "tile/0/0", "tile/0/000.p/256",
		"tile/0/000.p/0", "tile/0/000.p/01",
		"tile/0/../1/000", "tile/0/1000", "tile/entries/000/", "tile/-1/000", "checkpoint", "/tile/0/000"} {
		if _, err := CheckPath(name); err == nil {
			t.Errorf("%q is taken for a tile's path", name)
		}
	}
}

func TestOlderMerkleTreeStaysReadableAfterItsPartialFilesAreDeleted(t *testing.T) {
	leaves := testLeaves(300)
	before := newMemoryLog(t)
	now := newMemoryLog(t)
	before.grow(leaves[:40])
	for _, size := range []int{90, 300} {
		now.grow(leaves[:size])
		for name := range now.files {
			if strings.Contains(name, ".p/") && !strings.HasSuffix(name,
				map[int]string{90: ".p/90", 300: ".p/44"}[size]) && !strings.HasPrefix(name, "tile/1/") {
				delete(now.files, name)
			}
		}
		if _, err := ReadAfter(Edge{}, now.source(), before.head, func(uint64, []byte) {}); err != nil {
			t.Errorf("the record of 40 among %d: %v", size, err)
		}
	}
	if _, err := now.source()("tile/0/001.p/45"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a tile wider than there is: %v", err)
	}
}

func TestMerkleTreeCannotBeExtendedIfEarlierLeavesHaveChanged(t *testing.T) {
	leaves := testLeaves(100)
	r := newMemoryLog(t)
	r.grow(leaves[:50])
	changed := slices.Clone(leaves)
	changed[7] = []byte("other")
	if _, _, err := Grow(r.head, r.source(), changed); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("other entries: %v", err)
	}
	if _, _, err := Grow(r.head, r.source(), leaves[:20]); err == nil {
		t.Error("fewer entries")
	}
	r.files["tile/0/000.p/50"].Data[3] ^= 1
	if _, _, err := Grow(r.head, r.source(), leaves); !errors.Is(err, logtree.ErrForged) {
		t.Errorf("a damaged tile: %v", err)
	}
}

// TestReadReportsWhichTileHasFlippedByte flips each byte of a small record, and bytes of a large one.
func TestReadReportsWhichTileHasFlippedByte(t *testing.T) {
	for size, stride := range map[int]int{5: 1, 300: 997} {
		r := newMemoryLog(t)
		r.grow(testLeaves(size))
		for name, file := range r.files {
			for at := 0; at < len(file.Data); at += stride {
				file.Data[at] ^= byte(1 + at%255)
				_, err := ReadAfter(Edge{}, r.source(), r.head, func(uint64, []byte) {})
				var wrong *Fault
				if !errors.As(err, &wrong) || wrong.Where != name {
					t.Errorf("%s byte %d flipped: %v", name, at, err)
				}
				file.Data[at] ^= byte(1 + at%255)
			}
		}
	}
}

func TestReadReportsWhichTileIsMissingOrTruncated(t *testing.T) {
	r := newMemoryLog(t)
	r.grow(testLeaves(600))
	for name, file := range r.files {
		for what, changed := range map[string]*fstest.MapFile{"gone": nil, "empty": {},
			"shorter": {Data: file.Data[:len(file.Data)-1]},
			"longer":  {Data: append(slices.Clone(file.Data), 0)}} {
			r.files[name] = changed
			if changed == nil {
				delete(r.files, name)
			}
			_, err := ReadAfter(Edge{}, r.source(), r.head, func(uint64, []byte) {})
			var wrong *Fault
			if !errors.As(err, &wrong) || wrong.Where != name {
				t.Errorf("%s %s: %v", name, what, err)
			}
		}
		r.files[name] = file
	}
	_, err := ReadAfter(Edge{}, r.source(), statement.LogHead{Size: 600, Root: statement.HashOf(nil)}, func(uint64, []byte) {})
	var wrong *Fault
	if !errors.As(err, &wrong) || wrong.Where != logtree.PathCheckpoint || wrong.Index != NoIndex {
		t.Errorf("another root: %v", err)
	}
}
