package tiles

import (
	"fmt"
	"io/fs"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/statement"
)

// Edge is all that a record needs of its first bundles in order to grow: their head, and the tiles that are not full
// yet. The zero Edge is that of an empty record.
type Edge struct {
	statement.LogHead `json:",embed"`
	Tiles             map[string][]byte `json:"tiles"` // by path
}

// Edge returns the edge of a tree that ends with a full bundle.
func (t *Tree) Edge() (Edge, error) {
	if t.size%audit.Width != 0 {
		return Edge{}, fmt.Errorf("%d events are not a whole number of bundles", t.size)
	}
	head, _ := t.Head(t.size)
	return edgeOf(head, t)
}

// EdgeAt returns the edge of the first leaves under a head, which are whole bundles, as the tiles prove it.
func EdgeAt(source audit.Source, head statement.LogHead, size uint64) (Edge, error) {
	hashes := audit.ProvenHashes(head, source)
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

// Check returns nil if the tiles are those of the head.
func (e Edge) Check() error {
	if e.Size == 0 || e.Size%audit.Width != 0 || e.Size > audit.MaxSize || len(e.Tiles) != len(Partials(e.Size)) {
		return fmt.Errorf("%d events with %d tiles do not form a valid edge of an audit log", e.Size, len(e.Tiles))
	}
	for _, name := range Partials(e.Size) {
		if err := CheckFile(e.Over(nil), e.LogHead, name, e.Tiles[name]); err != nil {
			return err
		}
	}
	return nil
}

// Over returns a source that has the edge's tiles, and all else from another one, which may be nil.
func (e Edge) Over(other audit.Source) audit.Source {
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
