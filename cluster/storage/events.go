package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// What stands in events.db. Numbers in keys have 8 bytes, big-endian.
var (
	bucketEvents  = []byte("events")  // index → the event's bytes, or a gzip member that holds them
	bucketSums    = []byte("sums")    // index → the sum of all events up to and with this one
	bucketBundles = []byte("bundles") // a bundle's number → its sealedBundle; made with the first
	bucketDisk    = []byte("disk")
	keyID         = []byte("mark")     // in bucketDisk: the disk's id
	keyArchived   = []byte("archived") // in bucketDisk: archived
)

// readPiece is how many events a reader takes while it holds the log's lock.
const readPiece = 64

// EventLog is the committed events by index, as the bytes that will be audit leaves. Append is durable when it returns.
// It is safe for concurrent use. The log has three parts, any of which may be empty:
//
//	archived    before First: a carryover stands for them (archived.go)
//	sealed      full bundles, each in a compressed file that never changes (sealed.go)
//	tail        in events.db (tail.go)
//
// Each event is chained to those before it, and no event is read that its chain does not hold: a start does not check
// the whole log, so a byte that was altered long ago is an error on the day that somebody asks for what it harmed.
type EventLog struct {
	Hooks Hooks

	dir        string
	size       atomic.Uint64
	compresses atomic.Bool // Compact was called
	isCompact  atomic.Bool // nothing is left of what is sealed or archived
	recent     recentEvents

	// Locks are taken in this order. To change db, archived or tail takes all three, so any of them allows a look.
	compacting sync.Mutex   // held while files are made or removed
	writing    sync.Mutex   // held for each write to events.db; guards sum
	mu         sync.RWMutex // readers hold it, so that what they read is not removed meanwhile

	sum      statement.Hash // of everything
	db       *bbolt.DB
	archived archived
	tail     uint64 // where it begins: a multiple of audit.Width
}

// nothing is the sum of no events.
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

// load finds out where the parts begin and end, and checks the newest of each: the next event is chained to the last.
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

// checkDiskID returns an error unless the event database belongs to the disk with this ID.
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

// Len returns how many events there are, archived ones too: the index the next one will have.
func (l *EventLog) Len() uint64 { return l.size.Load() }

// Append adds events from index on. What is there already must be the same bytes (raft replays its log after a
// restart); a gap or a difference is ErrDamaged and nothing is written. Events before First are passed over.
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

// checkSame compares events that the log has.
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

// errDiffers is damage that may be elsewhere than in the event log.
var errDiffers = fmt.Errorf("%w", ErrDamaged)

// Read returns at most limit events from index on, in order; none when there are none yet. Callers share the bytes and
// must not change them. Before First it returns an event that the carryover keeps if limit is 1, and else
// carryover.ErrArchived. If an event was altered, Read returns ErrDamaged and marks the disk as damaged.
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
	if err == nil && (n == 1 || have-min(index, have) <= recentMax) { // all hosts may ask for the same old grant
		l.recent.add(index, events)
	}
	return events, l.noting(err)
}

// noting marks the disk as damaged if the error says that the log is.
func (l *EventLog) noting(err error) error {
	if errors.Is(err, ErrDamaged) && !errors.Is(err, errDiffers) {
		markDamaged(l.dir, err)
	}
	return err
}

// checked reads at most limit events from the disk.
func (l *EventLog) checked(index uint64, limit int) (events [][]byte, err error) {
	for end := min(index+uint64(limit), l.Len()); index < end; {
		some, err := l.piece(index, end)
		if err != nil {
			return nil, err
		}
		events = append(events, some...)
		index = index + uint64(len(some))
	}
	return events, nil
}

// piece reads some of the events from index to end: those of one bundle, and of whole members.
func (l *EventLog) piece(index, end uint64) ([][]byte, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	atLeast := min(end, index-index%readPiece+readPiece)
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

// Sum returns the sum of the first so many events: equal sums, equal logs. There must be so many. For fewer than First
// it returns carryover.ErrArchived.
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
