package tiles

import (
	"pim-ssh/broker/audit"
	"pim-ssh/broker/statement"
)

// Reader reads single leaves of a record, and proves that each is under a head. Its cost does not depend on the
// record's size. It keeps the last bundle.
type Reader struct {
	Source audit.Source
	Head   statement.LogHead

	first  uint64
	leaves [][]byte
	tiles  map[string][]byte
}

// Leaf returns the leaf at an index below the head's size.
func (r *Reader) Leaf(index uint64) ([]byte, error) {
	if first := First(index); r.leaves == nil || first != r.first {
		width := min(r.Head.Size-first, audit.Width)
		name := BundlePath(first/audit.Width, width)
		data, err := r.Source(name)
		if err == nil {
			err = CheckFile(r.tile, r.Head, name, data)
		}
		if err != nil {
			return nil, err
		}
		r.first = first
		r.leaves, _ = readLeaves(data, width) // CheckFile has read them
	}
	return r.leaves[index-r.first], nil
}

// tile caches the tiles near the root, which every proof needs.
func (r *Reader) tile(name string) (data []byte, err error) {
	if r.tiles == nil || len(r.tiles) > audit.Width {
		r.tiles = map[string][]byte{}
	}
	if data = r.tiles[name]; data == nil {
		data, err = r.Source(name)
		r.tiles[name] = data
	}
	return data, err
}
