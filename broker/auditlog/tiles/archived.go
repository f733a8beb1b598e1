package tiles

import (
	"iter"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
)

// IsBefore reports whether the named bundle or tile covers only events whose index is below size. The name of a partial
// file is treated as the name of the full file.
func IsBefore(size uint64, name string) bool {
	t, err := parsePath(name)
	return err == nil && t.L < 8 && uint64(t.N) < size>>(logtree.TileHeight*(max(t.L, 0)+1))
}

// Full returns the path of the full tile that contains the named tile, which may be partial. The name must be valid.
func Full(name string) string {
	t, _ := parsePath(name)
	t.W = logtree.Width
	return logtree.TilePath(t)
}

// FullTiles yields the paths of the hash tiles that became full while the audit log grew between the two sizes. Tiles
// near the root come first.
func FullTiles(from, size uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for level := 6; level >= 0; level-- {
			shift := logtree.TileHeight * (level + 1)
			for n := from >> shift; n < size>>shift; n++ {
				if !yield(logtree.TilePath(tlog.Tile{H: logtree.TileHeight, L: level, N: int64(n), W: logtree.Width})) {
					return
				}
			}
		}
	}
}

// Cut extracts the named partial tile from the contents of the full tile.
func Cut(name string, full []byte) ([]byte, error) {
	t, err := parsePath(name)
	if err != nil {
		return nil, err
	}
	return cut(t, full)
}
