package tiles

import (
	"bytes"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// NoIndex is the index of a Fault that does not concern a particular leaf.
const NoIndex = ^uint64(0)

// Fault describes a problem in an audit log: the file, the first affected leaf, and the reason.
type Fault struct {
	Where string // the path of the damaged file; "" if all files are as they were signed
	Index uint64 // the zero-based index of the first affected leaf, or NoIndex
	Why   string
	Err   error // the cause, or nil
}

// Error returns the file, the event and the reason on one line.
func (w *Fault) Error() string {
	text := w.Why
	if w.Index != NoIndex {
		text = fmt.Sprintf("event %d: %s", w.Index, text)
	}
	if w.Where != "" {
		text = w.Where + ": " + text
	}
	return text
}

// Unwrap returns the cause.
func (w *Fault) Unwrap() error { return w.Err }

// ReadAfter reads and verifies the part of an audit log between from and head, and returns the first *Fault. It passes
// each leaf to the callback, in order, as soon as it is read. The leaves are checked against the tiles and the head
// only at the end, so the callback sees unverified data.
func ReadAfter(from Edge, source logtree.Source, head statement.LogHead, take func(index uint64, leaf []byte)) (*Tree, error) {
	tree := TreeAfter(from, source)
	if head.Size < from.Size {
		return tree, &Fault{logtree.PathCheckpoint, head.Size, fmt.Sprintf("the audit log ends here, but %d events "+
			"were archived",
			from.Size), logtree.ErrShrunk}
	}

	for first := from.Size; first < head.Size; first += logtree.Width {
		leaves, err := readBundle(source, first/logtree.Width, min(head.Size-first, logtree.Width))
		for _, leaf := range leaves {
			take(tree.size, leaf)
			tree.Add(leaf)
		}
		if err != nil {
			return tree, err
		}
	}

	if own, _ := tree.Head(head.Size); own == head {
		return tree, checkTiles(source, tree)
	}

	stored, err := readLeafHashes(source, from.Size, head.Size)
	if err != nil {
		return tree, err
	}
	return tree, findFault(tree, stored, head)
}

func readBundle(source logtree.Source, n, width uint64) ([][]byte, error) {
	name := BundlePath(n, width)
	data, err := source(name)
	if err != nil {
		return nil, &Fault{name, n * logtree.Width, "cannot be read: " + err.Error(), err}
	}
	leaves, err := readLeaves(data, width)
	if err != nil {
		return leaves, &Fault{name, n*logtree.Width + uint64(len(leaves)), "the bundle is damaged: " + err.Error(), nil}
	}
	return leaves, nil
}

// levelTiles returns the tiles on one level of a tree that has "size" leaves. It skips the tiles that were already full
// when the tree had "from" leaves.
func levelTiles(from, size uint64, level int) []tlog.Tile {
	hashes := size >> (logtree.TileHeight * level)
	var all []tlog.Tile
	for n := from >> (logtree.TileHeight * (level + 1)); n*logtree.Width < hashes; n++ {
		all = append(all, tlog.Tile{H: logtree.TileHeight, L: level, N: int64(n), W: int(min(hashes-n*logtree.Width, logtree.Width))})
	}
	return all
}

// readLeafHashes reads the hashes of leaves from the lowest tiles.
func readLeafHashes(source logtree.Source, from, size uint64) ([]tlog.Hash, error) {
	var all []tlog.Hash
	for _, tile := range levelTiles(from, size, 0) {
		data, err := source(logtree.TilePath(tile))
		covers := uint64(tile.N) * logtree.Width
		if err != nil {
			return nil, &Fault{logtree.TilePath(tile), covers, "cannot be read: " + err.Error(), err}
		}
		if len(data) != tile.W*tlog.HashSize {
			return nil, &Fault{logtree.TilePath(tile), covers, fmt.Sprintf("has %d bytes instead of %d", len(data), tile.W*tlog.HashSize),
				nil}
		}
		for ; len(data) > 0; data = data[tlog.HashSize:] {
			all = append(all, tlog.Hash(data[:tlog.HashSize]))
		}
	}
	return all, nil
}

// findFault works out why the leaves do not hash to the signed root. If the hashes stored in the tiles do lead to that
// root, then a leaf was changed.
func findFault(tree *Tree, stored []tlog.Hash, head statement.LogHead) error {
	tiles := TreeAfter(tree.from, nil)
	for _, leaf := range stored {
		_ = tiles.addHash(leaf) // cannot fail, because all hashes that it needs are in memory
	}
	signed, _ := tiles.Head(head.Size)

	for i, leaf := range stored {
		index := tree.from.Size + uint64(i)
		if tree.leafHash(index) == leaf {
			continue
		}
		if signed == head {
			return &Fault{BundlePath(index/logtree.Width, min(head.Size-First(index), logtree.Width)), index,
				"it was changed after it was signed", nil}
		}
		return &Fault{logtree.TilePath(levelTiles(index, head.Size, 0)[0]), index,
			"neither the event nor its tile matches what was signed", nil}
	}

	own, _ := tree.Head(head.Size)
	return &Fault{logtree.PathCheckpoint, NoIndex, fmt.Sprintf("the checkpoint signs root %s for %d events, but their "+
		"root is %s", head.Root,
		head.Size, own.Root), nil}
}

// checkTiles compares every stored tile with the tree, which the caller has checked against the signed root.
func checkTiles(source logtree.Source, tree *Tree) error {
	for level := 0; tree.size>>(logtree.TileHeight*level) > 0; level++ {
		for _, tile := range levelTiles(tree.from.Size, tree.size, level) {
			want, err := tlog.ReadTileData(tile, tree)
			if err != nil {
				return err
			}
			have, err := source(logtree.TilePath(tile))
			if err != nil {
				return &Fault{logtree.TilePath(tile), uint64(tile.N) * logtree.Width << (logtree.TileHeight * level), "cannot be read: " + err.Error(),
					err}
			}
			if !bytes.Equal(have, want) {
				return &Fault{logtree.TilePath(tile), firstCovered(tile, have, want),
					"the tile was changed: it no longer matches the signed root", nil}
			}
		}
	}
	return nil
}

// firstCovered finds the first hash that differs between two versions of a tile, and returns the index of the first
// leaf below that hash.
func firstCovered(tile tlog.Tile, have, want []byte) uint64 {
	at := 0
	for at < len(have) && at < len(want) && have[at] == want[at] {
		at++
	}
	return (uint64(tile.N)*logtree.Width + uint64(at/tlog.HashSize)) << (logtree.TileHeight * tile.L)
}
