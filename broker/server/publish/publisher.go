package publish

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// EventLog is what Publisher needs of the cluster: this broker's own committed events, whichever broker leads.
type EventLog interface {
	// ReadStale calls fn with the state that this broker has applied so far.
	ReadStale(fn func(*fsm.State)) error
	// Events returns at most limit committed events from index on, and a channel that is closed once there are more.
	Events(index uint64, limit int) ([][]byte, <-chan struct{}, error)
	// First returns the index of the oldest event that this broker has not archived and deleted.
	First() uint64
	// ArchiveSnapshot reads the archive snapshot, which holds what brokers still need of the archived and deleted events.
	ArchiveSnapshot() (*carryover.Snapshot, error)
}

// Pauses between signing checkpoints. There is no need to sign one after every event, because hosts receive a
// checkpoint only with each heartbeat.
const (
	publishEvery = 200 * time.Millisecond
	publishBusy  = time.Second           // upper limit of the pause, which grows when publishing is slow
	publishRetry = 5 * time.Second       // after a failure
	publishFirst = 20 * time.Millisecond // used until the first checkpoint is signed; short because hosts wait for it
	tileDir      = "tile"                // holds all files except the checkpoint
)

// Publisher publishes the audit log as tamper-evident files: the pieces of a Merkle tree ("tiles"), and a checkpoint
// that signs the tree's root hash. It never signs a checkpoint that contradicts an earlier one. After a crash, it
// continues from the last checkpoint.
//
// The broker keeps handling requests even if these files are corrupt or missing. Only one Publisher may use a
// directory.
type Publisher struct {
	Dir       string // created if missing
	Key       ssh.Signer
	Events    EventLog
	Bundles   Bundles // compressed form of Events; if nil, bundles are written uncompressed
	Log       *slog.Logger
	Others    func(path string) iter.Seq[[]byte] // yields other brokers' copies of a tile; may be nil
	Published chan<- struct{}                    // closed by Run once there is a checkpoint; may be nil

	head     statement.LogHead // size and root hash of the tree in the files
	signed   statement.LogHead // of the last checkpoint; newest is nil if a former log key signed that
	epoch    uint64            // epoch number of the latest restore from backup; 0 if there was none
	loaded   bool
	compared bool   // growCompressed has made its one-time check of the published files against the events
	linked   uint64 // number of the next bundle of events for linkSealed to hard-link; 0 if not yet known
	removed  uint64 // the bundles before this event index have been removed
	newest   atomic.Pointer[logtree.Signed]
	// partialTiles caches the partial tiles verified since the last checkpoint, because every host requests the same
	// ones.
	partialTiles sync.Map
	damaged      atomic.Bool // a file was altered, so all files must be rewritten
}

// Run publishes until ctx ends.
func (r *Publisher) Run(ctx context.Context) {
	for ctx.Err() == nil {
		pause := publishEvery
		if r.newest.Load() == nil {
			pause = publishFirst
		}

		_, grown, err := r.Events.Events(max(r.head.Size, r.Events.First()), 1)
		if err == nil {
			begun := time.Now()
			err = r.Once()
			pause = min(max(pause, 50*time.Since(begun)), publishBusy)
		}
		if err != nil {
			r.Log.Error("cannot publish the audit log", "error", err)
			grown = nil
			pause = publishRetry
		}

		if r.newest.Load() == nil {
			// There is no checkpoint yet, so poll instead of waiting on the "grown" channel. A new broker may receive
			// its first state as a Raft snapshot, which does not signal that channel.
			grown = nil
		} else if r.Published != nil {
			close(r.Published)
			r.Published = nil
		}
		if grown != nil {
			select {
			case <-grown:
			case <-time.After(publishRetry): // run even without new events, in case Read has found corrupt files to rebuild
			case <-ctx.Done():
			}
		}
		backoff.Sleep(ctx, pause)
	}
}

// Once publishes the events that this broker has applied so far, and signs a checkpoint.
func (r *Publisher) Once() error {
	// Delete the files of archived events before reading the state. On a full disk, the state may be blocked until this
	// frees some space.
	if err := r.removeArchived(); err != nil {
		return err
	}

	var checkpoint logtree.Checkpoint
	var digest func() statement.Hash
	var chain policy.Chain
	err := r.Events.ReadStale(func(state *fsm.State) {
		checkpoint.Size = state.Index()
		chain = state.Chain()
		checkpoint.Deployment = chain.Deployment()
		digest = state.DigestLater()
		r.epoch = state.Epoch().Number
	})
	// Publish nothing until the state includes at least one event that has not been archived. For a short time, the
	// state can be older than the end of the archive.
	if err != nil || checkpoint.Size <= r.Events.First() {
		return err
	}
	checkpoint.State = digest()

	if err := r.load(chain); err != nil {
		return err
	}
	if r.damaged.Swap(false) {
		r.head = statement.LogHead{} // rewrite all files from the start; intact files just get the same content again
	}

	if r.signed.Size > checkpoint.Size || (r.signed.Size == checkpoint.Size && r.newest.Load() != nil) {
		return errors.Join(r.restore(r.signed), r.linkSealed(r.head.Size/logtree.Width))
	}
	if err := r.grow(checkpoint.Size); err != nil {
		return err
	}
	return errors.Join(r.sign(checkpoint), r.linkSealed(r.head.Size/logtree.Width))
}

// grow extends the published files to the given number of events. If existing files are damaged, it rewrites all of
// them.
func (r *Publisher) grow(size uint64) error {
	before := r.head
	err := r.growTo(size)
	// An error normally means that the files are corrupt, so rebuild them. The exception is a full disk, on which the
	// rebuild would fail too.
	isFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	if err != nil && before.Size > 0 && !isFull {
		r.Log.Warn("the published audit log files are damaged; rebuilding them from the event database", "error", err)
		err = errors.Join(r.clear(), r.growTo(size))
	}
	return err
}

// restore rewrites the published files if they do not match the newest signed checkpoint. It runs when there are no new
// events to sign.
//
// It first checks that this broker still has the last event that the checkpoint covers. It looks in the event log for
// that, because the state may still be catching up after a restart.
func (r *Publisher) restore(signed statement.LogHead) error {
	last, _, err := r.Events.Events(signed.Size-1, 1)
	if err == nil && len(last) == 0 {
		err = fmt.Errorf("this broker signed a checkpoint of %d events, but its event database has fewer: %w", signed.Size,
			logtree.ErrShrunk)
	}
	if err != nil || r.head == signed {
		return err
	}
	if err := r.grow(signed.Size); err != nil {
		return err
	}
	return logtree.Extends(r.files(), signed, r.head)
}

// load reads the checkpoint from the previous run, and verifies the files at the end of the log. Other files are
// verified when they are read. If the files differ from what this broker signed, they are rebuilt.
func (r *Publisher) load(chain policy.Chain) error {
	if r.loaded {
		return nil
	}
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return err
	}
	key, err := statement.KeyOf(r.Key.PublicKey())
	if err != nil {
		return err
	}

	text, err := os.ReadFile(filepath.Join(r.Dir, logtree.PathCheckpoint))
	if err == nil {
		var signed logtree.Signed
		if signed, err = logtree.Open(text, chain.Deployment(), map[statement.BrokerName]statement.Key{"": key}); err == nil {
			r.newest.Store(&signed)
		} else {
			signed, err = verifylog.OpenCheckpoint(chain, text)
		}
		r.head, r.signed = signed.LogHead, signed.LogHead
	}
	r.loaded = true

	if err == nil {
		err = tiles.CheckEnd(r.files(), r.head)
		// A bundle of policy revisions can take 50 MB. Free it now, or the heap would first grow to twice that much.
		runtime.GC()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && r.newest.Load() == nil: // a new broker
		return r.clear()
	case err != nil:
		r.Log.Warn("the published audit log files are damaged; rebuilding them from the event database", "dir", r.Dir, "error", err)
		return r.clear()
	}
	return r.removeLeftovers()
}

// clear starts a rebuild of the published files by deleting those that hold events and hashes. It keeps the last signed
// checkpoint, so that sign() can check that the new files agree with it.
//
// If any events have been archived, clear deletes nothing, because the files with their hashes cannot be rebuilt. The
// rebuild then simply overwrites the files for the remaining events.
func (r *Publisher) clear() error {
	r.head = (statement.LogHead{})
	if r.Events.First() > 0 {
		return nil
	}
	return os.RemoveAll(filepath.Join(r.Dir, tileDir))
}

// growTo extends the published files to the given number of events.
func (r *Publisher) growTo(size uint64) error {
	if err := r.skipArchived(); err != nil {
		return err
	}
	for begun := r.head; r.head.Size < size; {
		before := r.head
		if err := r.growBundle(min(size, tiles.First(before.Size)+logtree.Width)); err != nil {
			return err
		}
		if r.head == before {
			return fmt.Errorf("the event database ends at %d, before event %d", before.Size, size)
		}
		if before == begun {
			continue // keep the partly filled tiles that we started from; the published checkpoint still refers to them
		}
		if err := r.removePartials(before); err != nil {
			return err
		}
	}
	return nil
}

// growBundle extends the published files to the given number of events. The new events must all belong to one bundle.
func (r *Publisher) growBundle(size uint64) error {
	if _, end := r.sealedBundles(); end > 0 {
		return r.growCompressed(size)
	}

	first := tiles.First(r.head.Size)
	events, _, err := r.Events.Events(first, int(size-first))
	if err != nil {
		return err
	}
	head, files, err := tiles.Grow(r.head, r.files(), events)
	if err == nil {
		err = r.writeAll(files)
	}
	if err == nil {
		r.head = head
	}
	return err
}

func (r *Publisher) writeAll(files []tiles.File) error {
	for _, file := range files {
		if err := r.write(file.Path, file.Data); err != nil {
			return err
		}
	}
	return nil
}

// sign signs a checkpoint over the files, unless it contradicts an earlier one.
func (r *Publisher) sign(checkpoint logtree.Checkpoint) error {
	before := r.signed
	if err := logtree.Extends(r.withOldTiles(r.head, r.files(), true), before, r.head); err != nil {
		return fmt.Errorf("refusing to sign a checkpoint that contradicts an earlier one: %w", err)
	}

	checkpoint.LogHead = r.head
	text, err := logtree.Sign(checkpoint, r.Key)
	if err != nil {
		return err
	}
	if err := r.write(logtree.PathCheckpoint, text); err != nil {
		return err
	}

	r.newest.Store(&logtree.Signed{Checkpoint: checkpoint, Text: text})
	r.signed = r.head
	r.partialTiles.Clear()
	return errors.Join(r.signForWitnesses(checkpoint), r.removePartials(before))
}

// signForWitnesses publishes an extra checkpoint for external witnesses, unless they can follow the ordinary one. They
// cannot verify its ML-DSA signature. And a restore can drop the end of the audit log, which they would take for a fork,
// so the extra checkpoint has a new origin (log name) after each restore.
func (r *Publisher) signForWitnesses(checkpoint logtree.Checkpoint) error {
	if r.epoch == 0 && r.Key.PublicKey().Type() == ssh.KeyAlgoED25519 {
		return nil
	}
	text, err := logtree.SignForWitnesses(checkpoint, r.epoch, r.Key)
	if err != nil {
		return err
	}

	dir := logtree.EpochDir(r.epoch)
	if err := r.write(dir+"/"+logtree.PathCheckpoint, text); err != nil {
		return err
	}
	if err := os.Symlink("../"+tileDir, filepath.Join(r.Dir, dir, tileDir)); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// files returns a source that reads the published files without verifying them.
func (r *Publisher) files() logtree.Source { return tiles.FromFS(os.DirFS(r.Dir)) }

// Read returns a published file: the newest checkpoint, or a tile that it covers. It never returns an altered file.
func (r *Publisher) Read(path string) ([]byte, error) { return r.read(path, true) }

// ReadOwn is like Read, but never fetches a missing tile from another broker.
func (r *Publisher) ReadOwn(path string) ([]byte, error) { return r.read(path, false) }

func (r *Publisher) read(path string, ask bool) ([]byte, error) {
	newest := r.newest.Load()
	switch {
	case newest == nil:
		return nil, fmt.Errorf("the audit log has not been published yet: %w", fs.ErrNotExist)
	case path == logtree.PathCheckpoint:
		return newest.Text, nil
	}

	if err := tiles.CheckSize(newest.Size, path); err != nil {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	}
	if first := r.Events.First(); newest.Size <= first {
		return nil, broker.Refusef(broker.Unavailable, "try again in a moment", "this broker's audit log is still catching up")
	} else if tiles.IsBefore(first, path) {
		return r.withOldTiles(newest.LogHead, r.ReadOwn, ask)(path)
	}

	if data, known := r.partialTiles.Load(path); known {
		return data.([]byte), nil
	}
	data, err := r.files()(path)
	// Try once more. The log may have grown during the read, and replaced this partial tile with a larger one.
	if errors.Is(err, fs.ErrNotExist) {
		data, err = r.files()(path)
	}
	if err == nil {
		err = tiles.CheckFile(r.files(), newest.LogHead, path, data)
	}
	if err != nil {
		return nil, r.markDamaged(err)
	}

	if entries, _ := tiles.CheckPath(path); !entries && strings.Contains(path, ".p/") {
		r.partialTiles.Store(path, data)
	}
	return data, nil
}

// markDamaged is called when a published file turns out to be corrupt. It schedules a rebuild of all files, and returns
// an error that tells the client to try again.
func (r *Publisher) markDamaged(err error) error {
	if !r.damaged.Swap(true) {
		r.Log.Warn("the published audit log files are damaged; rebuilding them from the event database", "dir", r.Dir, "error", err)
	}
	return broker.Refusef(broker.Unavailable, "try again in a moment", tiles.BeingRepaired+": %w", err)
}

// write atomically replaces a published file. It skips fsync, because after a crash the files can be rebuilt from the
// event log, which is synced.
func (r *Publisher) write(name string, data []byte) error {
	path := r.path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteNoSync(path, data)
}

// removePartials deletes files that became obsolete when the Merkle tree grew beyond the size in "before". The last
// tiles of a tree are only partly filled, and each time that such a tile grows, it is written to a new file.
func (r *Publisher) removePartials(before statement.LogHead) error {
	current := tiles.Partials(r.head.Size)
	for _, name := range tiles.Partials(before.Size) {
		if slices.Contains(current, name) {
			continue
		}
		path := r.path(name)
		if err := errors.Join(atomicfile.RemoveNoSync(path), atomicfile.RemoveNoSync(path+tiles.GzipSuffix)); err != nil {
			return err
		}
		_ = os.Remove(filepath.Dir(path)) // fails harmlessly if the directory is not empty
	}
	return nil
}

// removeLeftovers removes files that a crash left behind.
func (r *Publisher) removeLeftovers() error {
	current := tiles.Partials(r.head.Size)
	return filepath.WalkDir(filepath.Join(r.Dir, tileDir), func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || entry.IsDir() {
			return err
		}

		name, err := filepath.Rel(r.Dir, path)
		if err != nil {
			return err
		}
		name = strings.TrimSuffix(filepath.ToSlash(name), tiles.GzipSuffix)
		if (!strings.Contains(name, ".p/") && !isUnfinished(entry.Name())) || slices.Contains(current, name) {
			return nil
		}
		return os.Remove(path)
	})
}

// isUnfinished reports whether a file is a leftover of an interrupted write or link.
func isUnfinished(name string) bool {
	return atomicfile.IsTemporary(name) || strings.HasSuffix(name, ".tmp")
}
