package publish

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// When events are archived, the published audit log keeps their hash tiles, so that old checkpoints and proofs still
// verify. An "old" tile is a full tile that covers only archived events. Old tiles cannot be rebuilt, but a copy from
// any broker can be verified against the root hash.

const (
	oldTilesEvery = 2 * time.Second // how often to check whether more events have been archived
	oldTilesRetry = time.Minute     // maximum backoff after a failure
)

// Release must be called before the events with index < size are deleted. It verifies the files that hold those events'
// Merkle tree hashes ("tiles"), and syncs them to disk. Once the events are gone, these files cannot be rebuilt.
func (r *Publisher) Release(ctx context.Context, size uint64) error {
	newest := r.newest.Load()
	if newest == nil || newest.Size <= size {
		return errors.New("the events have not been published yet")
	}

	dirs := map[string]bool{".": true}
	for name := range tiles.FullTiles(r.Events.First(), size) {
		_, err := r.Read(name)
		if err == nil {
			err = atomicfile.SyncDir(r.path(name)) // SyncDir also works on a file
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("cannot keep %s: %w", name, err)
		}
		for dir := filepath.Dir(name); !dirs[dir]; dir = filepath.Dir(dir) {
			dirs[dir] = true
		}
	}

	for dir := range dirs {
		if err := atomicfile.SyncDir(r.path(dir)); err != nil {
			return err
		}
	}
	return nil
}

func (r *Publisher) path(name string) string { return filepath.Join(r.Dir, filepath.FromSlash(name)) }

// removeArchived removes the bundles of the events that were dropped.
func (r *Publisher) removeArchived() error {
	first := r.Events.First()
	if first == r.removed {
		return nil
	}

	err := fs.WalkDir(os.DirFS(r.Dir), tileDir+"/entries", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && tiles.IsBefore(first, strings.TrimSuffix(name, ".gz")) {
			err = os.Remove(r.path(name))
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err == nil {
		r.removed = first
	}
	return err
}

// skipArchived handles the case that the next events to publish have been archived, so that this broker does not have
// them. It jumps to the end of the archived events. Appending to a Merkle tree needs only the hashes along its right
// edge, so it copies the files with those hashes from the archive snapshot.
func (r *Publisher) skipArchived() error {
	if r.head.Size >= r.Events.First() {
		return nil
	}
	c, err := r.Events.ArchiveSnapshot()
	if err != nil {
		return err
	}
	for name, data := range c.Edge().Tiles {
		if err := r.write(name, data); err != nil {
			return err
		}
	}
	r.head = c.Edge().LogHead
	return nil
}

// withOldTiles returns a source of audit log files that also covers the hashes ("tiles") of archived events. It reads
// those tiles from disk, and verifies them against the root hash in head. If ask is true, it replaces a missing or
// altered tile with another broker's copy. All other files come from the source "newer".
func (r *Publisher) withOldTiles(head statement.LogHead, newer logtree.Source, ask bool) (source logtree.Source) {
	first := r.Events.First()
	return func(name string) ([]byte, error) {
		if !tiles.IsBefore(first, name) {
			return newer(name)
		}
		if isBundle, _ := tiles.CheckPath(name); isBundle {
			return nil, fmt.Errorf("%s is in the archive: %w", name, fs.ErrNotExist)
		}

		full := tiles.Full(name)
		check := func(data []byte) error {
			return tiles.CheckFile(tiles.Edge{Tiles: map[string][]byte{full: data}}.Over(source), head, full, data)
		}
		data, err := os.ReadFile(r.path(full))
		if err == nil {
			err = check(data)
		}
		if err != nil && ask {
			data, err = r.fetchTile(full, check)
		}
		if err != nil {
			return nil, err
		}
		return tiles.Cut(name, data)
	}
}

// fetchTile asks the other brokers for a tile, and stores and returns the first copy that check() accepts.
func (r *Publisher) fetchTile(name string, check func([]byte) error) ([]byte, error) {
	if r.Others != nil {
		for data := range r.Others(name) {
			if check(data) == nil {
				_ = r.write(name, data) // if the disk is full, the tile is fetched again next time
				return data, nil
			}
		}
	}
	return nil, broker.Refusef(broker.Unavailable, "ask an operator to copy the archive's tiles into "+r.Dir,
		"%s is missing or damaged on this broker, and no other broker could provide it", name)
}

// FetchOldTiles copies missing hash tiles of archived events from the other brokers, until ctx ends.
func (r *Publisher) FetchOldTiles(ctx context.Context) {
	complete := uint64(0)
	retries := backoff.Pauses{First: 2 * oldTilesEvery, Max: oldTilesRetry}
	for pause := oldTilesEvery; backoff.Sleep(ctx, pause); {
		first := r.Events.First()
		newest := r.newest.Load()
		if first == complete || newest == nil || newest.Size <= first {
			continue
		}

		err := r.fetchMissing(ctx, complete, first)
		if err == nil {
			complete = first
			pause = oldTilesEvery
			retries.Reset()
			continue
		}

		pause = retries.Next()
		if pause == oldTilesRetry {
			r.Log.Warn("this broker lacks the tiles that are needed to verify old checkpoints", "error", err,
				"hint", "copy the archive's tile directory, without its entries subdirectory, into "+r.Dir)
		}
	}
}

func (r *Publisher) fetchMissing(ctx context.Context, from, size uint64) error {
	for name := range tiles.FullTiles(from, size) {
		info, err := os.Stat(r.path(name))
		if err != nil || info.Size() == 0 { // after a crash a file may be empty
			if _, err = r.Read(name); err == nil {
				_, err = os.Stat(r.path(name))
			}
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}
