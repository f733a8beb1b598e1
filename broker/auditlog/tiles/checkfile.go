package tiles

import (
	"bytes"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// CheckFile checks one tile or bundle of an audit log against a tree head. It reads only the few tiles between the file
// and the root, however large the log is. It returns a *Fault or ErrForged if the content is wrong, and another error
// if the file lies beyond the head.
func CheckFile(source logtree.Source, head statement.LogHead, name string, data []byte) error {
	if err := CheckSize(head.Size, name); err != nil {
		return err
	}
	tile, err := parsePath(name)
	if err != nil {
		return err
	}

	first := uint64(tile.N) * logtree.Width
	indexes := hashIndexes(logtree.TileHeight*max(tile.L, 0), first, tile.W)
	hashes, err := logtree.ProvenHashes(head, source).ReadHashes(indexes)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	if tile.L < 0 {
		return checkLeaves(name, data, first, hashes)
	}

	var want []byte
	for _, hash := range hashes {
		want = append(want, hash[:]...)
	}
	if !bytes.Equal(data, want) {
		return &Fault{name, firstCovered(tile, data, want),
			"the tile was changed: it no longer matches the signed root", nil}
	}
	return nil
}

// CheckSize returns an error unless an audit log of this size contains the named tile or bundle.
func CheckSize(size uint64, name string) error {
	tile, err := parsePath(name)
	if err != nil {
		return err
	}
	if n := uint64(tile.N); n > logtree.MaxSize || n*logtree.Width+uint64(tile.W) > size>>(logtree.TileHeight*max(tile.L, 0)) {
		return fmt.Errorf("%s: the audit log has only %d events", name, size)
	}
	return nil
}

func checkLeaves(name string, data []byte, first uint64, hashes []tlog.Hash) error {
	leaves, err := readLeaves(data, uint64(len(hashes)))
	for i, leaf := range leaves {
		if tlog.RecordHash(leaf) != hashes[i] {
			return &Fault{name, first + uint64(i), "it was changed after it was signed", nil}
		}
	}
	if err != nil {
		return &Fault{name, first + uint64(len(leaves)), "the bundle is damaged: " + err.Error(), nil}
	}
	return nil
}

// CheckEnd checks the files at the growing end of the audit log: the last bundle, and the tiles above it.
func CheckEnd(source logtree.Source, head statement.LogHead) error {
	for _, tile := range lastTiles(head.Size) {
		name := logtree.TilePath(tile)
		data, err := source(name)
		if err == nil {
			err = CheckFile(source, head, name, data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
