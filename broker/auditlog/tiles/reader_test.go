package tiles

import (
	"bytes"
	"testing"

	"pim-ssh/broker/protocol/logtree"
)

func TestReaderCachesAsManyRecentEventFilesAsFit(t *testing.T) {
	r := newMemoryLog(t)
	leaves := testLeaves(4 * logtree.Width)
	r.grow(leaves)
	twoBundles := len(r.files[BundlePath(2, logtree.Width)].Data) + len(r.files[BundlePath(3, logtree.Width)].Data)

	for size, want := range map[int]int{0: 7, twoBundles: 6, 4 * twoBundles: 4} {
		fetched := 0
		reader := Reader{Head: r.head, CacheSize: size, Source: func(name string) ([]byte, error) {
			if isBundle, _ := CheckPath(name); isBundle {
				fetched++
			}
			return r.source()(name)
		}}
		for _, bundle := range []uint64{0, 1, 2, 3, 3, 2, 1, 0} {
			index := bundle*logtree.Width + 5
			if leaf, err := reader.Leaf(index); err != nil || !bytes.Equal(leaf, leaves[index]) {
				t.Fatalf("leaf %d is %q: %v", index, leaf, err)
			}
		}
		if fetched != want {
			t.Errorf("with a cache of %d bytes, it fetched %d bundles, want %d", size, fetched, want)
		}
	}
}
