package tiles

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
)

// parsePath is the inverse of logtree.TilePath, and accepts only that canonical spelling.
func parsePath(text string) (tlog.Tile, error) {
	rest, _ := strings.CutPrefix(text, "tile/")
	if leaves, are := strings.CutPrefix(rest, "entries/"); are {
		rest = "data/" + leaves
	}
	t, err := tlog.ParseTilePath("tile/" + strconv.Itoa(logtree.TileHeight) + "/" + rest)
	if err != nil || logtree.TilePath(t) != text {
		return tlog.Tile{}, fmt.Errorf("%.80q is not the path of a tile", text)
	}
	return t, nil
}

// CheckPath checks a tile's path, and reports whether it names a bundle of leaves.
func CheckPath(text string) (leaves bool, err error) {
	t, err := parsePath(text)
	return t.L < 0, err
}

// BundlePath returns the path of bundle n when it holds the given number of leaves.
func BundlePath(n, width uint64) string {
	return logtree.TilePath(tlog.Tile{H: logtree.TileHeight, L: -1, N: int64(n), W: int(width)})
}

// FromFS returns a Source for a directory that holds an audit log or a copy of it. Bundles may be plain or compressed.
func FromFS(files fs.FS) logtree.Source {
	return func(name string) ([]byte, error) {
		data, err := readFile(files, name)
		if name == logtree.PathCheckpoint || !errors.Is(err, fs.ErrNotExist) {
			return data, err
		}
		t, err := parsePath(name)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", fs.ErrNotExist, err)
		}
		return cutFromWider(files, t)
	}
}

// cutFromWider reconstructs a partial tile whose file no longer exists because the log has grown. It reads a later,
// longer version of the same tile, and truncates it.
func cutFromWider(files fs.FS, t tlog.Tile) ([]byte, error) {
	asked := t.W
	full := t
	full.W = logtree.Width
	if data, err := readFile(files, logtree.TilePath(full)); err == nil {
		return cut(t, data)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	listed, err := fs.ReadDir(files, logtree.TilePath(full)+".p")
	if err != nil {
		return nil, err
	}
	for _, file := range listed {
		width, err := strconv.Atoi(strings.TrimSuffix(file.Name(), GzipSuffix))
		if err == nil && width > asked && width < logtree.Width {
			t.W = width
			data, err := readFile(files, logtree.TilePath(t))
			if err != nil {
				return nil, err
			}
			t.W = asked
			return cut(t, data)
		}
	}

	return nil, fmt.Errorf("%s: %w", logtree.TilePath(t), fs.ErrNotExist)
}

// cut truncates the data of a tile or bundle to its first t.W hashes or events.
func cut(t tlog.Tile, data []byte) ([]byte, error) {
	if t.L >= 0 {
		return data[:min(len(data), t.W*tlog.HashSize)], nil
	}
	rest := data
	for range t.W {
		var err error
		if _, rest, err = nextLeaf(rest); err != nil {
			return nil, fmt.Errorf("%s: %w", logtree.TilePath(t), err)
		}
	}
	return data[:len(data)-len(rest)], nil
}

const lengthBytes = 4

// appendLeaf appends a leaf with its length prefix.
func appendLeaf(to, leaf []byte) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(leaf))), leaf...)
}

func nextLeaf(data []byte) (leaf, rest []byte, err error) {
	if len(data) < lengthBytes {
		return nil, nil, errors.New("the length of a leaf is truncated")
	}
	length := uint64(binary.BigEndian.Uint32(data))
	data = data[lengthBytes:]
	if length > uint64(len(data)) {
		return nil, nil, fmt.Errorf("a leaf of %d bytes is truncated after %d", length, len(data))
	}
	return data[:length:length], data[length:], nil
}

// readLeaves returns the leaves of one bundle. With an error it also returns the leaves before the damage.
func readLeaves(data []byte, width uint64) ([][]byte, error) {
	var leaves [][]byte
	for uint64(len(leaves)) < width {
		leaf, rest, err := nextLeaf(data)
		if err != nil {
			return leaves, err
		}
		leaves = append(leaves, leaf)
		data = rest
	}
	if len(data) > 0 {
		return leaves[:width-1], fmt.Errorf("%d bytes follow the last leaf", len(data))
	}
	return leaves, nil
}

// Partials returns the paths of the tiles and the bundle that are not yet full in an audit log of this size.
func Partials(size uint64) []string {
	var all []string
	for _, tile := range lastTiles(size) {
		if tile.W < logtree.Width {
			all = append(all, logtree.TilePath(tile))
		}
	}
	return all
}

// lastTiles returns the last bundle in an audit log of this size, and then the last tile on each level.
func lastTiles(size uint64) []tlog.Tile {
	var all []tlog.Tile
	for level := -1; ; level++ { // Level -1 stands for the bundles of events. Like level 0, it has one entry for each event.
		count := size >> (logtree.TileHeight * max(level, 0))
		if count == 0 {
			return all
		}
		n := (count - 1) / logtree.Width
		all = append(all, tlog.Tile{H: logtree.TileHeight, L: level, N: int64(n), W: int(count - n*logtree.Width)})
	}
}

// BeingRepaired is the start of the error message with which a broker refuses to serve a damaged file. Released brokers
// signal this condition only by the text, so it must not change.
const BeingRepaired = "this broker's audit log is being repaired"
