package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// The buckets and keys of events.db. Numeric keys are 8 bytes, big-endian.
var (
	bucketEvents  = []byte("events")  // index → the event's bytes, or a gzip member that holds them
	bucketSums    = []byte("sums")    // index → the running checksum up to and including this event
	bucketBundles = []byte("bundles") // bundle number → sealedBundle; created when first needed
	bucketDisk    = []byte("disk")
	keyID         = []byte("mark")     // in bucketDisk: the disk's id
	keyArchived   = []byte("archived") // in bucketDisk: the archive snapshot's size and checksums (type archived)
)

// eventsPerRead is how many events are read each time the log's lock is taken. Longer reads release the lock in between.
const eventsPerRead = 64

// EventLog stores the committed events by index, in the same encoding as the audit log. Events are safely on disk when
// Append returns. It is safe for concurrent use. The log has three parts, any of which may be empty:
//
//	archived    before First, replaced by an archive snapshot (archived.go)
//	sealed      full bundles, each in a compressed file that never changes (sealed.go)
//	tail        in events.db (tail.go)
//
// The events form a hash chain, and every read from disk is verified against it. The whole log is not checked at
// startup, so corruption of an old event is reported only when that event is next read.
type EventLog struct {
	Hooks Hooks

	dir        string
	size       atomic.Uint64
	compresses atomic.Bool // whether to compress large events on append; set by Compact
	isCompact  atomic.Bool // true when Compact has nothing left to clean up
	recent     recentEvents

	// The three locks below are taken in this order. Changing l.db, l.archived or l.tail requires all three, so any one
	// lock is enough to read those fields.
	compacting sync.Mutex   // held while files are made or removed
	writing    sync.Mutex   // held for each write to events.db; guards sum
	mu         sync.RWMutex // held while reading, so that no file is removed during a read

	sum      statement.Hash // running checksum of all events
	db       *bbolt.DB
	archived archived
	// Events from this index on are read from events.db. Earlier ones are in compressed files or archived. It is a
	// multiple of logtree.Width.
	tail uint64
}

// nothing is the running checksum of an empty event log.
var nothing statement.Hash

// OpenEvents opens the event log in a broker's directory, or makes an empty one. The caller closes it.
func OpenEvents(dir string) (l *EventLog, err error) {
	path := filepath.Join(dir, EventsFile)
	l = &EventLog{dir: dir}
	err = guarded(func() (err error) {
		l.db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: openTimeout})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	err = l.update(makeBuckets)
	if err == nil {
		err = l.load()
	}
	if err == nil {
		err = l.removeLeftovers()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), l.Close())
	}
	return l, nil
}

// Close closes the file.
func (l *EventLog) Close() error {
	l.compacting.Lock()
	defer l.compacting.Unlock()
	return l.db.Close()
}

func makeBuckets(tx *bbolt.Tx) error {
	for _, name := range [][]byte{bucketEvents, bucketSums, bucketDisk} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

// view reads events.db. The caller holds one of the locks.
func (l *EventLog) view(read func(*bbolt.Tx) error) error {
	return guarded(func() error { return l.db.View(read) })
}

// update writes events.db.
func (l *EventLog) update(write func(*bbolt.Tx) error) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	return guarded(func() error { return l.db.Update(write) })
}

// load finds out which events are archived, which are in compressed files, and which are in events.db. It verifies the
// end of each of these parts, because the checksums of new events will build on them.
func (l *EventLog) load() error {
	var events, sums uint64
	err := l.view(func(tx *bbolt.Tx) (err error) {
		events = length(tx.Bucket(bucketEvents))
		sums = length(tx.Bucket(bucketSums))
		l.archived, err = readArchived(tx)
		l.tail = max(l.archived.Size, sealedEnd(tx))
		return err
	})
	events = max(events, l.tail)
	if err == nil && sums != events {
		err = fmt.Errorf("it has %d events but %d checksums: %w", events, sums, ErrDamaged)
	}
	l.size.Store(events)

	if err == nil {
		l.sum, err = l.Sum(events)
	}
	for _, end := range []uint64{l.tail, events} {
		if err == nil && end > l.archived.Size {
			_, err = l.checked(end-1, 1)
		}
	}
	if err == nil {
		err = l.archived.checkFile(l.dir)
	}
	return err
}

// checkDiskID returns an error unless events.db contains the given disk ID.
func (l *EventLog) checkDiskID(mark string) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.view(func(tx *bbolt.Tx) error {
		if string(tx.Bucket(bucketDisk).Get(keyID)) != mark {
			return fmt.Errorf("%s has a different disk ID: %w", EventsFile, ErrDamaged)
		}
		return nil
	})
}

func (l *EventLog) setDiskID(mark string) error {
	return l.update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketDisk).Put(keyID, []byte(mark)) })
}

// Len returns the number of events, including archived ones. This is also the next event's index.
func (l *EventLog) Len() uint64 { return l.size.Load() }

// Append stores events starting at index, and skips any that are archived. Raft replays its log after a restart, so
// some events may already be stored, and those must be identical. On a gap or a mismatch, Append writes nothing and
// returns ErrDamaged.
func (l *EventLog) Append(index uint64, events [][]byte) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	have := l.Len()
	if index > have {
		return fmt.Errorf("cannot append event %d after only %d events: %w", index, have, ErrDamaged)
	}

	known := min(have-index, uint64(len(events)))
	if err := l.noting(l.checkSame(index, events[:known])); err != nil {
		return err
	}

	events = events[known:]
	if len(events) == 0 {
		return nil
	}
	return l.appendToTail(events)
}

// checkSame checks that events equal the stored events from index on. Archived events are skipped.
func (l *EventLog) checkSame(index uint64, events [][]byte) error {
	if first := l.First(); index < first {
		events = events[min(first-index, uint64(len(events))):]
		index = first
	}
	held, err := l.checked(index, len(events))
	if err != nil {
		return err
	}
	for i, event := range events {
		if !bytes.Equal(held[i], event) {
			return fmt.Errorf("event %d differs from the stored one: %w", index+uint64(i), errDiffers)
		}
	}
	return nil
}

// errDiffers means that an event replayed by raft, or an archive snapshot, does not match the stored events. It wraps
// ErrDamaged. But it does not permanently mark the data as corrupt, because the stored events may be right and the new
// input wrong.
var errDiffers = fmt.Errorf("%w", ErrDamaged)

// Read returns up to limit events in order, starting at index, or none if there are none yet. The bytes are shared, so
// callers must not modify them.
//
// For an archived event, Read returns carryover.ErrArchived. The exception is an event that was copied into the archive
// snapshot, which can be read with a limit of 1. If an event is corrupt, Read returns ErrDamaged and marks the data
// directory as corrupt.
func (l *EventLog) Read(index uint64, limit int) ([][]byte, error) {
	if limit == 1 && index < l.First() {
		kept, err := l.readKept(index)
		return kept, l.noting(err)
	}

	have := l.Len()
	n := int(min(uint64(max(limit, 0)), have-min(index, have)))
	if known := l.recent.read(index, n); known != nil && index >= l.First() {
		return known, nil
	}

	events, err := l.checked(index, n)
	// Cache recent events. Also cache an old event that was read on its own, because all hosts may ask for the same old
	// grant.
	if err == nil && (n == 1 || have-min(index, have) <= recentMax) {
		l.recent.add(index, events)
	}
	return events, l.noting(err)
}

// noting returns err unchanged. If err means that the event log is corrupt, it also writes the marker file that keeps
// the broker from starting on this data again.
func (l *EventLog) noting(err error) error {
	if errors.Is(err, ErrDamaged) && !errors.Is(err, errDiffers) {
		markDamaged(l.dir, err)
	}
	return err
}

// checked reads and verifies at most limit events from the disk.
func (l *EventLog) checked(index uint64, limit int) (events [][]byte, err error) {
	for end := min(index+uint64(limit), l.Len()); index < end; {
		some, err := l.readSome(index, end)
		if err != nil {
			return nil, err
		}
		events = append(events, some...)
		index += uint64(len(some))
	}
	return events, nil
}

// readSome reads the first few events in [index, end), normally at most eventsPerRead. It never crosses the end of a bundle.
// From a compressed file it may return more, because a whole section of the file has to be decompressed anyway.
func (l *EventLog) readSome(index, end uint64) ([][]byte, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	atLeast := min(end, index-index%eventsPerRead+eventsPerRead)
	switch {
	case index < l.archived.Size:
		return nil, errArchived(index)
	case index < l.tail:
		read, err := l.readSealed(index, atLeast)
		if err != nil {
			return nil, err
		}
		return read.events[index-read.first : min(end-read.first, uint64(len(read.events)))], nil
	}
	events, _, err := l.readTail(index, atLeast)
	return events, err
}

func errArchived(index uint64) error { return fmt.Errorf("event %d: %w", index, carryover.ErrArchived) }

// Sum returns the running checksum after the given number of events, all of which must exist. Logs with equal checksums
// are equal. For a number below First, it returns carryover.ErrArchived.
func (l *EventLog) Sum(events uint64) (statement.Hash, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch {
	case events < l.archived.Size:
		return nothing, errArchived(events)
	case events == l.archived.Size:
		return l.archived.Sum, nil
	case events >= l.tail:
		return l.tailSum(events)
	}

	read, err := l.readSealed(events-1, events)
	if err != nil {
		return nothing, err
	}
	return sumAfter(read.before, read.events[:events-read.first]), nil
}

func sumAfter(sum statement.Hash, events [][]byte) statement.Hash {
	for _, leaf := range events {
		sum = event.NextSum(sum, leaf)
	}
	return sum
}
