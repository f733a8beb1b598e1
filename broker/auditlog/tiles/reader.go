package tiles

import (
	"math"

	lru "github.com/hashicorp/golang-lru/v2"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// Reader reads single leaves of an audit log, and verifies each against a tree head. The cost does not depend on the
// size of the log. It caches the bundles that it read last.
type Reader struct {
	Source    logtree.Source
	Head      statement.LogHead
	CacheSize int // in bytes; the last bundle is cached even if it is larger

	bundles *lru.Cache[uint64, cachedBundle] // by the index of their first leaf
	size    int
	tiles   logtree.Source
}

type cachedBundle struct {
	leaves [][]byte
	size   int
}

// Leaf returns the leaf at an index below the head's size.
func (r *Reader) Leaf(index uint64) ([]byte, error) {
	if r.tiles == nil {
		r.tiles = Cached(r.Source, logtree.Width)
		r.bundles, _ = lru.New[uint64, cachedBundle](math.MaxInt) // CacheSize is the limit
	}
	first := First(index)
	bundle, isKnown := r.bundles.Get(first)
	if !isKnown {
		width := min(r.Head.Size-first, logtree.Width)
		name := BundlePath(first/logtree.Width, width)
		data, err := r.Source(name)
		if err == nil {
			err = CheckFile(r.tiles, r.Head, name, data)
		}
		if err != nil {
			return nil, err
		}

		r.size += len(data)
		for r.size > r.CacheSize && r.bundles.Len() > 0 {
			_, oldest, _ := r.bundles.RemoveOldest()
			r.size -= oldest.size
		}
		bundle.leaves, _ = readLeaves(data, width) // cannot fail: CheckFile has parsed the same data
		bundle.size = len(data)
		r.bundles.Add(first, bundle)
	}
	return bundle.leaves[index-first], nil
}

// Cached wraps a source with a cache of hash tiles, because every proof needs the tiles near the root. The limit is the
// number of cached tiles, and must be positive. The result is safe for concurrent use if the source is.
func Cached(source logtree.Source, limit int) logtree.Source {
	known, _ := lru.New[string, []byte](limit)
	return func(path string) ([]byte, error) {
		if data, isKnown := known.Get(path); isKnown {
			return data, nil
		}
		data, err := source(path)
		if isBundle, _ := CheckPath(path); err == nil && !isBundle {
			known.Add(path, data)
		}
		return data, err
	}
}
