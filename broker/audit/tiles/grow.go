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

// First returns the index of the first entry that Grow needs for a record of this size: a bundle is written whole.
func First(size uint64) uint64 { return size - size%audit.Width }

// Grow appends entries to a record. The first of them has index First(old.Size). It returns the files to write, all of
// them before any checkpoint over them is shown, and the new head. The old record is read through the source and
// checked against the old head; entries that differ from what it holds are refused.
func Grow(old statement.LogHead, source audit.Source, entries [][]byte) (statement.LogHead, []File, error) {
	first := First(old.Size)
	size := first + uint64(len(entries))
	if size < old.Size || size > audit.MaxSize {
		return old, nil, fmt.Errorf("a record of %d entries cannot become one of %d", old.Size, size)
	}
	g := grownTree{old: audit.ProvenHashes(old, source), freshFrom: tlog.StoredHashCount(int64(old.Size))}
	if err := g.checkKnown(first, entries[:old.Size-first]); err != nil {
		return old, nil, err
	}
	for i, entry := range entries[old.Size-first:] {
		hashes, err := tlog.StoredHashes(int64(old.Size)+int64(i), entry, g)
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
	return statement.LogHead{Size: size, Root: statement.Hash(root)}, append(files, bundles(first, entries)...), nil
}

// grownTree reads hashes of the old tree from its tiles, and holds those of new entries.
type grownTree struct {
	old       tlog.HashReader
	freshFrom int64 // the stored index of fresh[0]
	fresh     []tlog.Hash
}

// ReadHashes returns hashes of old and new entries.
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

// checkKnown compares entries that the record already has. It reads their hashes at once: each read proves its tiles.
func (g grownTree) checkKnown(first uint64, entries [][]byte) error {
	indexes := make([]int64, len(entries))
	for i := range entries {
		indexes[i] = tlog.StoredHashIndex(0, int64(first)+int64(i))
	}
	held, err := g.ReadHashes(indexes)
	for i, hash := range held {
		if hash != tlog.RecordHash(entries[i]) {
			return fmt.Errorf("entry %d is not what the record holds: %w", first+uint64(i), audit.ErrForked)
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

// bundles encodes entries in bundles. The first entry begins a bundle.
func bundles(first uint64, entries [][]byte) []File {
	var files []File
	for n := first / audit.Width; len(entries) > 0; n++ {
		some := entries[:min(len(entries), audit.Width)]
		entries = entries[len(some):]
		size := 0
		for _, entry := range some {
			size += lengthBytes + len(entry)
		}
		data := make([]byte, 0, size)
		for _, entry := range some {
			data = appendEntry(data, entry)
		}
		files = append(files, File{audit.TilePath(bundle(n, uint64(len(some)))), data})
	}
	return files
}
