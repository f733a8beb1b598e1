package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/logtree"
)

// copyOldTiles completes a restored broker's audit log. The log's Merkle tree is stored in files called tiles, and
// backups lack the tiles for archived events.
//
// copyOldTiles copies those tiles from this broker's earlier audit logs, or from the archive directory if one is given.
// A missing tile only causes a warning.
func copyOldTiles(dir, archive string, edge tiles.Edge) error {
	var sources []logtree.Source
	earlier, _ := fs.Glob(os.DirFS(dir), auditLogDir+"-before-epoch-*") // the pattern is well formed
	for _, name := range earlier {
		sources = append(sources, tiles.FromFS(os.DirFS(filepath.Join(dir, name))))
	}
	if archive != "" {
		sources = append(sources, tiles.FromFS(os.DirFS(archive)))
	}

	auditLog := filepath.Join(dir, auditLogDir)
	copied := edge.Over(tiles.FromFS(os.DirFS(auditLog)))
	missing := 0
	first := ""
	// Verifying a tile needs other tiles. FullTiles lists those first, so they are copied before they are needed.
	for name := range tiles.FullTiles(0, edge.Size) {
		data := findTile(sources, name, func(data []byte) error {
			return tiles.CheckFile(tiles.Edge{Tiles: map[string][]byte{name: data}}.Over(copied), edge.LogHead, name, data)
		})
		if data == nil {
			missing++
			first = cmp.Or(first, name)
			continue
		}

		path := filepath.Join(auditLog, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.WriteNoDirSync(path, data, 0o600); err != nil {
			return err
		}
	}

	if missing > 0 {
		fmt.Fprintf(os.Stderr, "pim-brokerd: hash tiles of archived events are missing or altered (%d, starting with "+
			"%s). Audits and backups require them. If no other broker has them, restore with --archive DIR, or later "+
			"copy the archive's tile directory, without its entries subdirectory, into %s\n", missing, first, auditLog)
	}
	return nil
}

// findTile reads the named Merkle tree tile from each source in turn. It returns the first copy that passes check, or
// nil.
func findTile(sources []logtree.Source, name string, check func([]byte) error) []byte {
	for _, source := range sources {
		if data, err := source(name); err == nil && check(data) == nil {
			return data
		}
	}
	return nil
}
