package tiles

import (
	"sync"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// Reader reads single leaves of an audit log, and verifies each against a tree head. The cost does not depend on the
// size of the log. It caches the bundles that it read last.
type Reader struct {
	Source    logtree.Source
	Head      statement.LogHead
	CacheSize int // in bytes; the last bundle is cached even if it is larger

	bundles map[uint64][][]byte // the cached leaves, by the index of their bundle's first leaf
	order   []cachedBundle      // oldest first
	size    int
	tiles   logtree.Source
}

type cachedBundle struct {
	first uint64
	size  int
}

// Leaf returns the leaf at an index below the head's size.
func (r *Reader) Leaf(index uint64) ([]byte, error) {
	if r.tiles == nil {
		r.tiles = Cached(r.Source, logtree.Width)
		r.bundles = map[uint64][][]byte{}
	}
	first := First(index)
	if r.bundles[first] == nil {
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
		for ; r.size > r.CacheSize && len(r.order) > 0; r.order = r.order[1:] {
			r.size -= r.order[0].size
			delete(r.bundles, r.order[0].first)
		}
		r.order = append(r.order, cachedBundle{first, len(data)})
		r.bundles[first], _ = readLeaves(data, width) // cannot fail: CheckFile has parsed the same data
	}
	return r.bundles[first][index-first], nil
}

// Cached wraps a source with a cache of hash tiles, because every proof needs the tiles near the root. The limit is the
// approximate number of cached tiles. The result is safe for concurrent use if the source is.
func Cached(source logtree.Source, limit int) logtree.Source {
	var mu sync.Mutex
	known := map[string][]byte{}
	return func(path string) ([]byte, error) {
		mu.Lock()
		data, isKnown := known[path]
		mu.Unlock()
		if isKnown {
			return data, nil
		}

		data, err := source(path)
		if isBundle, _ := CheckPath(path); err == nil && !isBundle {
			mu.Lock()
			defer mu.Unlock()
			if len(known) > limit {
				clear(known)
			}
			known[path] = data
		}
		return data, err
	}
}
