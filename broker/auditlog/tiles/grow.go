package tiles

import (
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// File is one file of an audit log. Files never change once they are written.
type File struct {
	Path string
	Data []byte
}

// First returns the index of the first leaf that Grow needs for a log of this size. That is the start of the last,
// partial bundle, because a bundle is always written whole.
func First(size uint64) uint64 { return size - size%logtree.Width }

// Grow appends leaves to an audit log, and returns the new tree head and the files to write. The caller must write all
// the files before it publishes a checkpoint for the new head.
//
// The leaves must begin at index First(old.Size), and so must repeat those in the log's last, partial bundle. It is an
// error if a repeated leaf differs from the stored one. The existing log is read from source, and checked against the
// old head.
func Grow(old statement.LogHead, source logtree.Source, leaves [][]byte) (statement.LogHead, []File, error) {
	head, files, err := GrowTiles(old, source, First(old.Size), leaves)
	if err != nil {
		return old, nil, err
	}
	return head, append(files, bundles(First(old.Size), leaves)...), nil
}

// GrowTiles is like Grow, but returns only the hash tiles, and not the bundles of events. So the leaves need not begin
// at the start of a bundle: their first index may be anything up to old.Size.
func GrowTiles(old statement.LogHead, source logtree.Source, first uint64, leaves [][]byte) (statement.LogHead, []File, error) {
	size := first + uint64(len(leaves))
	if first > old.Size || size < old.Size || size > logtree.MaxSize {
		return old, nil, fmt.Errorf("an audit log of %d events cannot grow to %d", old.Size, size)
	}

	tree := TreeAfter(Edge{LogHead: old}, source)
	if err := tree.checkKnown(first, leaves[:old.Size-first]); err != nil {
		return old, nil, err
	}
	for _, leaf := range leaves[old.Size-first:] {
		if err := tree.addHash(tlog.RecordHash(leaf)); err != nil {
			return old, nil, err
		}
	}

	root, err := tlog.TreeHash(int64(size), tree)
	if err != nil {
		return old, nil, err
	}
	files, err := tree.newTiles()
	if err != nil {
		return old, nil, err
	}
	return statement.LogHead{Size: size, Root: statement.Hash(root)}, files, nil
}

// checkKnown verifies that leaves which are already in the log match their stored hashes. It reads all the hashes in
// one call, because every call verifies the tiles again.
func (t *Tree) checkKnown(first uint64, leaves [][]byte) error {
	held, err := t.ReadHashes(hashIndexes(0, first, len(leaves)))
	for i, hash := range held {
		if hash != tlog.RecordHash(leaves[i]) {
			return fmt.Errorf("event %d differs from the one in the audit log: %w", first+uint64(i), logtree.ErrForked)
		}
	}
	return err
}

// newTiles returns the tiles that the added leaves have changed.
func (t *Tree) newTiles() ([]File, error) {
	var files []File
	for _, tile := range tlog.NewTiles(logtree.TileHeight, int64(t.from.Size), int64(t.size)) {
		data, err := tlog.ReadTileData(tile, t)
		if err != nil {
			return nil, err
		}
		files = append(files, File{logtree.TilePath(tile), data})
	}
	return files, nil
}

// bundles encodes leaves in bundles. The first leaf begins a bundle.
func bundles(first uint64, leaves [][]byte) []File {
	var files []File
	for n := first / logtree.Width; len(leaves) > 0; n++ {
		some := leaves[:min(len(leaves), logtree.Width)]
		leaves = leaves[len(some):]
		size := 0
		for _, leaf := range some {
			size += lengthBytes + len(leaf)
		}

		data := make([]byte, 0, size)
		for _, leaf := range some {
			data = appendLeaf(data, leaf)
		}
		files = append(files, File{BundlePath(n, uint64(len(some))), data})
	}
	return files
}
