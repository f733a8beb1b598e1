package tiles

import (
	"fmt"
	"io/fs"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// Edge holds all that is needed to append to an audit log without its earlier bundles: the tree head of those bundles,
// and the tiles that are not full yet. The zero Edge belongs to an empty log.
type Edge struct {
	statement.LogHead `json:",embed"`
	Tiles             map[string][]byte `json:"tiles"` // the contents of the partial tiles, by path
}

// Edge returns the data that is needed to continue the tree without its leaves: the tree head and the partial tiles.
// The tree's size must be a multiple of logtree.Width.
func (t *Tree) Edge() (Edge, error) {
	if t.size%logtree.Width != 0 {
		return Edge{}, fmt.Errorf("%d events are not a whole number of bundles", t.size)
	}
	head, _ := t.Head(t.size)
	return edgeOf(head, t)
}

// EdgeAt is like Tree.Edge, but for a stored log as it was at an earlier size, which must be a multiple of logtree.Width.
// It reads the tiles from source, and verifies them against the given tree head.
func EdgeAt(source logtree.Source, head statement.LogHead, size uint64) (Edge, error) {
	hashes := logtree.ProvenHashes(head, source)
	root, err := tlog.TreeHash(int64(size), hashes)
	if err != nil {
		return Edge{}, err
	}
	return edgeOf(statement.LogHead{Size: size, Root: statement.Hash(root)}, hashes)
}

func edgeOf(head statement.LogHead, hashes tlog.HashReader) (Edge, error) {
	edge := Edge{head, map[string][]byte{}}
	for _, name := range Partials(head.Size) {
		tile, err := parsePath(name)
		if err == nil {
			edge.Tiles[name], err = tlog.ReadTileData(tile, hashes)
		}
		if err != nil {
			return Edge{}, err
		}
	}
	return edge, nil
}

// Check verifies that the hashes in e.Tiles lead to the Merkle root in e.LogHead.
func (e Edge) Check() error {
	if e.Size == 0 || e.Size%logtree.Width != 0 || e.Size > logtree.MaxSize || len(e.Tiles) != len(Partials(e.Size)) {
		return fmt.Errorf("%d events with %d tiles do not form a valid edge of an audit log", e.Size, len(e.Tiles))
	}
	for _, name := range Partials(e.Size) {
		if err := CheckFile(e.Over(nil), e.LogHead, name, e.Tiles[name]); err != nil {
			return err
		}
	}
	return nil
}

// Over overlays e.Tiles on another source. The returned source looks for a file in e.Tiles first, and then in the other
// source, if that is not nil.
func (e Edge) Over(other logtree.Source) logtree.Source {
	return func(name string) ([]byte, error) {
		if data, has := e.Tiles[name]; has {
			return data, nil
		}
		if other == nil {
			return nil, fs.ErrNotExist
		}
		return other(name)
	}
}
