package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/logtree"
)

const (
	// pruneMax is the largest number of events that are deleted from events.db in place, after they were copied to
	// compressed files. If there are more, the database is rewritten instead. bbolt never shrinks a file, so a large
	// deletion would leave a long list of free pages, which bbolt writes again at every commit.
	pruneMax = 4 * logtree.Width
	// removeMax is how many archived bundles are removed in one step.
	removeMax = 1024
	// rewrittenFile is the name of the next events.db until it is complete.
	rewrittenFile = EventsFile + ".new"
)

// NeedsCompaction reports whether Compact may have something to do.
func (l *EventLog) NeedsCompaction() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return !l.isCompact.Load() || l.tail+logtree.Width <= l.Len()
}

// Compact moves events from events.db into compressed files, in bundles of 256. Each call does only one short step of
// that work. A crash or a full disk at any point loses nothing, and the next call resumes the work.
//
// The first call also makes Append compress large events from then on.
func (l *EventLog) Compact() error {
	l.compresses.Store(true)
	l.compacting.Lock()
	defer l.compacting.Unlock()
	return l.noting(l.compactStep())
}

func (l *EventLog) compactStep() error {
	if isDone, err := l.removeArchived(); err != nil || !isDone {
		return err
	}
	if l.tail+logtree.Width <= l.Len() {
		// Move all full bundles into compressed files first, so that a later rewrite of events.db has little to copy.
		return l.sealNext()
	}

	switch from, err := l.firstKey(bucketEvents, l.tail); {
	case err != nil:
		return err
	case from == l.tail:
		l.isCompact.Store(true)
		return nil
	case l.tail-from <= pruneMax && !l.Hooks.AlwaysRewrite:
		return l.step(StepPrune, l.prune)
	}
	return l.rewrite()
}

// commit updates events.db and the log's in-memory fields together. It runs write() in a transaction and, if that
// succeeds, calls change() to update the fields. The caller holds l.compacting.
func (l *EventLog) commit(write func(*bbolt.Tx) error, change func()) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	update := func() error { return l.db.Update(write) }
	if err := l.step(StepCommit, func() error { return guarded(update) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.isCompact.Store(false)
	return nil
}

// firstKey returns the lowest key of a bucket, or atMost if none is lower.
func (l *EventLog) firstKey(bucket []byte, atMost uint64) (first uint64, err error) {
	first = atMost
	err = l.view(func(tx *bbolt.Tx) error {
		if b := tx.Bucket(bucket); b != nil {
			if k, _ := b.Cursor().First(); k != nil {
				first = min(first, binary.BigEndian.Uint64(k))
			}
		}
		return nil
	})
	return first, err
}

// prune deletes events from events.db once they are in a compressed file or archived. It also deletes their running
// checksums, except for the last one, which is needed to verify the events that remain.
func (l *EventLog) prune() error {
	return l.update(func(tx *bbolt.Tx) error {
		return errors.Join(deleteBefore(tx.Bucket(bucketEvents), l.tail), deleteBefore(tx.Bucket(bucketSums), l.tail-1))
	})
}

func deleteBefore(b *bbolt.Bucket, end uint64) error {
	var keys [][]byte
	at := b.Cursor()
	for k, _ := at.First(); k != nil && bytes.Compare(k, key(end)) < 0; k, _ = at.Next() {
		keys = append(keys, k) // Collect the keys first, because deleting through a bbolt cursor skips keys.
	}
	for _, k := range keys {
		if err := b.Delete(k); err != nil {
			return err
		}
	}
	return nil
}

// removeArchived removes up to removeMax archived bundles. It deletes their files before their rows in events.db, so
// that a crash leaves no orphaned file.
func (l *EventLog) removeArchived() (isDone bool, err error) {
	end := l.archived.Size / logtree.Width
	from, err := l.firstKey(bucketBundles, end)
	if err != nil || from == end {
		return err == nil, err
	}

	end = min(end, from+removeMax)
	for n := from; n < end; n++ {
		if err := l.step(StepRemoveBundle, func() error { return atomicfile.RemoveNoSync(l.bundlePath(n)) }); err != nil {
			return false, err
		}
	}
	_ = os.Remove(filepath.Dir(l.bundlePath(from))) // succeeds only if the directory is now empty

	forget := func(tx *bbolt.Tx) error { return deleteBefore(tx.Bucket(bucketBundles), end) }
	return false, l.step(StepForget, func() error { return l.update(forget) })
}

// removeLeftovers removes unfinished files and outdated archive snapshots.
func (l *EventLog) removeLeftovers() error {
	dir := filepath.Join(l.dir, EventsDir)
	// Listing the directory is cheap, because most event files are in subdirectories. The directory itself has at most
	// 2 000 entries, plus one for every 256 million events.
	listed, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return orNoSpace(err)
	}

	all := []error{atomicfile.RemoveNoSync(filepath.Join(l.dir, rewrittenFile))}
	for _, entry := range listed {
		path := filepath.Join(dir, entry.Name())
		isOutdated := strings.HasPrefix(entry.Name(), archiveSnapshotPrefix) && path != l.archived.path(l.dir)
		if isOutdated || entry.Name() == unfinishedFile {
			all = append(all, os.Remove(path))
		}
	}
	return errors.Join(all...)
}

// rewrite replaces events.db with a copy that omits sealed and archived events. Appends wait during the copy, but reads
// do not. The caller holds l.compacting.
func (l *EventLog) rewrite() error {
	// Open the directory first, so that syncing it after the rename cannot fail for lack of a file descriptor.
	dir, err := os.Open(l.dir)
	if err != nil {
		return orNoSpace(err)
	}
	defer dir.Close()
	old := l.db
	err = l.replaceDatabase(dir)
	if l.db != old {
		err = errors.Join(err, old.Close()) // Closing the replaced file can be slow, because that frees its disk blocks.
	}
	return err
}

func (l *EventLog) replaceDatabase(dir *os.File) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	path := filepath.Join(l.dir, rewrittenFile)
	db, err := l.copyTo(path)
	if err == nil {
		if err = l.step(StepReplace, func() error { return os.Rename(path, filepath.Join(l.dir, EventsFile)) }); err != nil {
			_ = db.Close()
		}
	}
	if err != nil {
		return errors.Join(orNoSpace(err), atomicfile.RemoveNoSync(path))
	}

	l.mu.Lock()
	l.db = db
	l.mu.Unlock()
	return dir.Sync() // the rename must be durable before the next append
}

// copyTo copies the data that is still needed to a new database at path, and allocates its reserved space.
func (l *EventLog) copyTo(path string) (*bbolt.DB, error) {
	needed := uint64(reserveBytes + floorBytes)
	err := l.view(func(tx *bbolt.Tx) error {
		return l.eachNeeded(tx, func(_, k, value []byte) error {
			needed += uint64(len(k) + len(value))
			return nil
		})
	})
	if err == nil && freeBytes(l.dir) < needed {
		err = errNoSpace
	}
	if err != nil {
		return nil, err
	}

	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: openTimeout})
	if err != nil {
		return nil, err
	}
	err = l.view(func(old *bbolt.Tx) error {
		return db.Update(func(tx *bbolt.Tx) error {
			return errors.Join(makeBuckets(tx), l.eachNeeded(old, func(bucket, k, value []byte) error {
				b, err := tx.CreateBucketIfNotExists(bucket)
				if err != nil {
					return err
				}
				b.FillPercent = 1
				return b.Put(k, value)
			}))
		})
	})

	if err == nil {
		err = reserveIn(path, l.Hooks)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// eachNeeded passes to the callback every key and value in events.db that pruning would keep.
func (l *EventLog) eachNeeded(tx *bbolt.Tx, take func(bucket, key, value []byte) error) error {
	from := map[string][]byte{string(bucketEvents): key(l.tail), string(bucketSums): key(l.tail - 1)}
	return tx.ForEach(func(name []byte, b *bbolt.Bucket) (err error) {
		at := b.Cursor()
		for k, value := at.Seek(from[string(name)]); k != nil && err == nil; k, value = at.Next() {
			err = take(name, k, value)
		}
		return err
	})
}
