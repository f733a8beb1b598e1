package tiles

import (
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/statement"
)

// File is one file of a record. Files never change once they are written.
type File struct {
	Path string
	Data []byte
}

// First returns the index of the first leaf that Grow needs for a record of this size: a bundle is written whole.
func First(size uint64) uint64 { return size - size%audit.Width }

// Grow appends leaves to a record. The first of them has index First(old.Size). It returns the files to write, all of
// them before any checkpoint over them is shown, and the new head. The old record is read through the source and
// checked against the old head; leaves that differ from what it holds are refused.
func Grow(old statement.LogHead, source audit.Source, leaves [][]byte) (statement.LogHead, []File, error) {
	head, files, err := GrowTiles(old, source, First(old.Size), leaves)
	if err != nil {
		return old, nil, err
	}
	return head, append(files, bundles(First(old.Size), leaves)...), nil
}

// GrowTiles is Grow without the bundles, so the leaves may begin at any index up to the old size.
func GrowTiles(old statement.LogHead, source audit.Source, first uint64, leaves [][]byte) (statement.LogHead, []File, error) {
	size := first + uint64(len(leaves))
	if first > old.Size || size < old.Size || size > audit.MaxSize {
		return old, nil, fmt.Errorf("an audit log of %d events cannot grow to %d", old.Size, size)
	}
	g := grownTree{old: audit.ProvenHashes(old, source), freshFrom: tlog.StoredHashCount(int64(old.Size))}
	if err := g.checkKnown(first, leaves[:old.Size-first]); err != nil {
		return old, nil, err
	}
	for i, leaf := range leaves[old.Size-first:] {
		hashes, err := tlog.StoredHashes(int64(old.Size)+int64(i), leaf, g)
		if err != nil {
			return old, nil, err
		}
		g.fresh = append(g.fresh, hashes...)
	}
	root, err := tlog.TreeHash(int64(size), g)
	if err != nil {
		return old, nil, err
	}
	files, err := g.files(int64(old.Size), int64(size))
	if err != nil {
		return old, nil, err
	}
	return statement.LogHead{Size: size, Root: statement.Hash(root)}, files, nil
}

// grownTree reads hashes of the old tree from its tiles, and holds those of new leaves.
type grownTree struct {
	old       tlog.HashReader
	freshFrom int64 // the stored index of fresh[0]
	fresh     []tlog.Hash
}

// ReadHashes returns hashes of old and new leaves.
func (g grownTree) ReadHashes(indexes []int64) ([]tlog.Hash, error) {
	var older []int64
	for _, index := range indexes {
		if index < g.freshFrom {
			older = append(older, index)
		}
	}
	var read []tlog.Hash
	if len(older) > 0 {
		var err error
		if read, err = g.old.ReadHashes(older); err != nil {
			return nil, err
		}
	}
	all := make([]tlog.Hash, len(indexes))
	for i, index := range indexes {
		switch {
		case index < g.freshFrom:
			all[i], read = read[0], read[1:]
		case index < g.freshFrom+int64(len(g.fresh)):
			all[i] = g.fresh[index-g.freshFrom]
		default:
			return nil, fmt.Errorf("hash %d is not in the tree", index)
		}
	}
	return all, nil
}

// checkKnown compares leaves that the record already has. It reads their hashes at once: each read proves its tiles.
func (g grownTree) checkKnown(first uint64, leaves [][]byte) error {
	indexes := make([]int64, len(leaves))
	for i := range leaves {
		indexes[i] = tlog.StoredHashIndex(0, int64(first)+int64(i))
	}
	held, err := g.ReadHashes(indexes)
	for i, hash := range held {
		if hash != tlog.RecordHash(leaves[i]) {
			return fmt.Errorf("event %d differs from the one in the audit log: %w", first+uint64(i), audit.ErrForked)
		}
	}
	return err
}

func (g grownTree) files(from, to int64) ([]File, error) {
	var files []File
	for _, tile := range tlog.NewTiles(audit.TileHeight, from, to) {
		data, err := tlog.ReadTileData(tile, g)
		if err != nil {
			return nil, err
		}
		files = append(files, File{audit.TilePath(tile), data})
	}
	return files, nil
}

// bundles encodes leaves in bundles. The first leaf begins a bundle.
func bundles(first uint64, leaves [][]byte) []File {
	var files []File
	for n := first / audit.Width; len(leaves) > 0; n++ {
		some := leaves[:min(len(leaves), audit.Width)]
		leaves = leaves[len(some):]
		size := 0
		for _, leaf := range some {
			size += lengthBytes + len(leaf)
		}
		data := make([]byte, 0, size)
		for _, leaf := range some {
			data = appendLeaf(data, leaf)
		}
		files = append(files, File{audit.TilePath(bundle(n, uint64(len(some)))), data})
	}
	return files
}
