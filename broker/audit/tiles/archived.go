package tiles

import (
	"iter"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/audit"
)

// IsBefore reports whether a path is that of a bundle or tile which was full when the record had so many leaves, or a
// part of one.
func IsBefore(size uint64, name string) bool {
	t, err := parsePath(name)
	return err == nil && t.L < 8 && uint64(t.N) < size>>(audit.TileHeight*(max(t.L, 0)+1))
}

// Full returns the path of the full tile of which a valid path may name a part.
func Full(name string) string {
	t, _ := parsePath(name)
	t.W = audit.Width
	return audit.TilePath(t)
}

// FullTiles yields the paths of the tiles of hashes that became full while a record grew from one size to another,
// those near the root first.
func FullTiles(from, size uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for level := 6; level >= 0; level-- {
			shift := audit.TileHeight * (level + 1)
			for n := from >> shift; n < size>>shift; n++ {
				if !yield(audit.TilePath(tlog.Tile{H: audit.TileHeight, L: level, N: int64(n), W: audit.Width})) {
					return
				}
			}
		}
	}
}

// Cut returns the part of a full tile that a path names.
func Cut(name string, full []byte) ([]byte, error) {
	t, err := parsePath(name)
	if err != nil {
		return nil, err
	}
	return cut(t, full)
}
