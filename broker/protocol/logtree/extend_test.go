package logtree_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/fstest"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// servedLog holds the audit log files that a broker serves. A test may alter them.
type servedLog struct {
	files fstest.MapFS
	head  statement.LogHead
}

func (r *servedLog) source() logtree.Source { return tiles.FromFS(r.files) }

func (r *servedLog) grow(t *testing.T, to [][]byte) {
	head, written, err := tiles.Grow(r.head, r.source(), to[tiles.First(r.head.Size):])
	r.head = head
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range written {
		r.files[file.Path] = &fstest.MapFile{Data: file.Data}
	}
}

func TestConsistencyCheckAcceptsAppendedLogAndRejectsRewrittenLog(t *testing.T) {
	var leaves [][]byte
	for i := range 1000 {
		leaves = append(leaves, fmt.Appendf(nil, "event %d", i))
	}
	forked := slices.Clone(leaves)
	forked[77] = []byte("not what happened")
	var honest, owned [1001]statement.LogHead
	h := &servedLog{files: fstest.MapFS{}}
	o := &servedLog{files: fstest.MapFS{}}
	for _, size := range []int{1, 50, 256, 257, 600, 1000} {
		h.grow(t, leaves[:size])
		o.grow(t, forked[:size])
		honest[size] = h.head
		owned[size] = o.head
	}
	sizes := []int{1, 50, 256, 257, 600, 1000}
	for i, older := range sizes {
		for _, newer := range sizes[i:] {
			if err := logtree.Extends(h.source(), honest[older], honest[newer]); err != nil {
				t.Errorf("%d → %d: %v", older, newer, err)
			}
			if err := logtree.Extends(o.source(), honest[older], owned[newer]); older > 77 && !errors.Is(err, logtree.ErrForked) {
				t.Errorf("rewritten after %d, shown at %d: %v", older, newer, err)
			}
		}
	}
	if err := logtree.Extends(h.source(), honest[600], honest[50]); !errors.Is(err, logtree.ErrShrunk) {
		t.Errorf("shrunk: %v", err)
	}
	if err := logtree.Extends(h.source(), honest[50], owned[1000]); !errors.Is(err, logtree.ErrForged) {
		t.Errorf("tiles of another tree: %v", err)
	}
	delete(h.files, "tile/0/000")
	if err := logtree.Extends(h.source(), honest[50], honest[1000]); err == nil || errors.Is(err, logtree.ErrForged) {
		t.Errorf("a tile that is not there: %v", err)
	}
	if err := logtree.Extends(h.source(), statement.LogHead{}, honest[50]); err != nil {
		t.Errorf("from nothing: %v", err)
	}
}
