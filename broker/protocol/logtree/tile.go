package logtree

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/statement"
)

// Width is the number of hashes in a full tile, and of events in a full bundle.
const Width = 1 << TileHeight

// TileHeight is how many levels of the tree one tile covers.
const TileHeight = 8

// PathCheckpoint is the path of the newest signed checkpoint in an audit log. The paths of tiles begin with tile/.
const PathCheckpoint = "checkpoint"

// Source reads a file of an audit log, given "checkpoint" or a tile's path. It returns fs.ErrNotExist for a missing
// file. It may serve a partial tile by truncating a wider one, because tiles only grow.
type Source func(path string) ([]byte, error)

// TilePath returns a tile's path in the audit log, such as tile/0/x001/067, tile/1/000.p/3 or tile/entries/000.p/7.
func TilePath(t tlog.Tile) string {
	rest := strings.TrimPrefix(t.Path(), "tile/"+strconv.Itoa(TileHeight)+"/")
	if t.L < 0 {
		rest = "entries/" + strings.TrimPrefix(rest, "data/")
	}
	return "tile/" + rest
}

// tileReader lets tlog read hash tiles from a source, and remembers the source's error.
type tileReader struct {
	source Source
	failed error
}

// Height implements tlog.TileReader.
func (t *tileReader) Height() int { return TileHeight }

// ReadTiles implements tlog.TileReader.
func (t *tileReader) ReadTiles(wanted []tlog.Tile) ([][]byte, error) {
	all := make([][]byte, len(wanted))
	for i, tile := range wanted {
		data, err := t.source(TilePath(tile))
		if err != nil {
			t.failed = fmt.Errorf("%s: %w", TilePath(tile), err)
			return nil, t.failed
		}
		all[i] = data
	}
	return all, nil
}

// SaveTiles saves nothing: there is no cache.
func (t *tileReader) SaveTiles([]tlog.Tile, [][]byte) {}

// ProvenHashes returns a reader that verifies every hash from source against the root in head.
func ProvenHashes(head statement.LogHead, source Source) tlog.HashReader {
	if head.Size == 0 {
		return tlog.HashReaderFunc(func([]int64) ([]tlog.Hash, error) { return nil, errors.New("the tree is empty") })
	}
	reader := &tileReader{source: source}
	inner := tlog.TileHashReader(tlog.Tree{N: int64(head.Size), Hash: tlog.Hash(head.Root)}, reader)
	return tlog.HashReaderFunc(func(indexes []int64) ([]tlog.Hash, error) {
		hashes, err := inner.ReadHashes(indexes)
		if err != nil && reader.failed == nil {
			return nil, fmt.Errorf("%w: %w", ErrForged, err)
		}
		return hashes, err
	})
}
