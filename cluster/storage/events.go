package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// What stands in events.db.
var (
	bucketEvents = []byte("events") // 8-byte big-endian index → the event's bytes
	bucketSums   = []byte("sums")   // the same index → the sum of all events up to and with this one
	bucketDisk   = []byte("disk")   // "mark" → the disk's id
	keyID        = []byte("mark")
)

// EventLog is every committed event since the first, by index, as the bytes that will be audit leaves. It only grows,
// and Append is durable when it returns. Reads are safe beside one appender.
//
// Each event is chained to those before it, and no event is read that its chain does not hold: a start does not check
// the whole log, so a byte that was altered long ago is an error on the day that somebody asks for what it harmed.
type EventLog struct {
	db     *bbolt.DB
	size   atomic.Uint64
	sum    statement.Hash // of everything; the appender's
	recent recentEvents
}

// nothing is the sum of no events.
var nothing statement.Hash

// OpenEvents opens the event log in a broker's directory, or makes an empty one. The caller closes it.
func OpenEvents(dir string) (l *EventLog, err error) {
	path := filepath.Join(dir, EventsFile)
	l = &EventLog{}
	err = guarded(func() (err error) {
		l.db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: openTimeout})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	err = guarded(func() error { return l.db.Update(makeBuckets) })
	if err == nil {
		err = l.load()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), l.Close())
	}
	return l, nil
}

// Close closes the file.
func (l *EventLog) Close() error { return l.db.Close() }

func makeBuckets(tx *bbolt.Tx) error {
	for _, name := range [][]byte{bucketEvents, bucketSums, bucketDisk} {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

// load finds out how long the log is, and checks the newest event: the next one is chained to it.
func (l *EventLog) load() error {
	var events, sums uint64
	err := guarded(func() error {
		return l.db.View(func(tx *bbolt.Tx) error {
			events, sums = length(tx.Bucket(bucketEvents)), length(tx.Bucket(bucketSums))
			return nil
		})
	})
	if err == nil && sums != events {
		err = fmt.Errorf("it has %d events but %d checksums: %w", events, sums, ErrDamaged)
	}
	l.size.Store(events)
	if err == nil {
		l.sum, err = l.Sum(events)
	}
	if err == nil && events > 0 {
		_, err = l.checked(events-1, 1)
	}
	return err
}

func putSums(tx *bbolt.Tx, index uint64, events [][]byte, sum statement.Hash) error {
	to := tx.Bucket(bucketSums)
	to.FillPercent = 1 // keys only ever grow
	for i, leaf := range events {
		sum = event.NextSum(sum, leaf)
		if err := to.Put(key(index+uint64(i)), bytes.Clone(sum[:])); err != nil { // Put keeps what it is given
			return err
		}
	}
	return nil
}

func putEvents(tx *bbolt.Tx, index uint64, events [][]byte) error {
	to := tx.Bucket(bucketEvents)
	to.FillPercent = 1
	for i, event := range events {
		if err := to.Put(key(index+uint64(i)), event); err != nil {
			return err
		}
	}
	return nil
}

func (l *EventLog) diskID() (string, error) {
	var mark string
	err := guarded(func() error {
		return l.db.View(func(tx *bbolt.Tx) error {
			mark = string(tx.Bucket(bucketDisk).Get(keyID))
			return nil
		})
	})
	return mark, err
}

func (l *EventLog) setDiskID(mark string) error {
	return l.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucketDisk).Put(keyID, []byte(mark)) })
}

// Len returns how many events there are: the index the next one will have.
func (l *EventLog) Len() uint64 { return l.size.Load() }

func length(b *bbolt.Bucket) uint64 {
	last, _ := b.Cursor().Last()
	if last == nil {
		return 0
	}
	return binary.BigEndian.Uint64(last) + 1
}

// Append adds events from index on. What is there already must be the same bytes (raft replays its log after a
// restart); a gap or a difference is ErrDamaged and nothing is written.
func (l *EventLog) Append(index uint64, events [][]byte) error {
	have := l.Len()
	if index > have {
		return fmt.Errorf("cannot append event %d after only %d events: %w", index, have, ErrDamaged)
	}
	known := min(have-index, uint64(len(events)))
	if err := l.checkSame(index, events[:known]); err != nil {
		return err
	}
	if events = events[known:]; len(events) == 0 {
		return nil
	}
	err := guarded(func() error {
		return l.db.Update(func(tx *bbolt.Tx) error {
			return errors.Join(putEvents(tx, have, events), putSums(tx, have, events, l.sum))
		})
	})
	if err != nil {
		return err
	}
	for _, leaf := range events {
		l.sum = event.NextSum(l.sum, leaf)
	}
	l.size.Store(have + uint64(len(events)))
	return nil
}

func (l *EventLog) checkSame(index uint64, events [][]byte) error {
	if len(events) == 0 {
		return nil
	}
	held, err := l.Read(index, len(events))
	if err != nil {
		return err
	}
	for i, event := range events {
		if !bytes.Equal(held[i], event) {
			return fmt.Errorf("event %d differs from the stored one: %w", index+uint64(i), ErrDamaged)
		}
	}
	return nil
}

// Read returns at most limit events from index on, in order; none when there are none yet. Callers share the bytes and
// must not change them. If an event was altered, Read returns ErrDamaged and marks the disk as damaged.
func (l *EventLog) Read(index uint64, limit int) ([][]byte, error) {
	have := l.Len()
	n := int(min(uint64(max(limit, 0)), have-min(index, have)))
	if known := l.recent.read(index, n); known != nil {
		return known, nil
	}
	events, err := l.checked(index, n)
	if errors.Is(err, ErrDamaged) {
		markDamaged(filepath.Dir(l.db.Path()), err)
	}
	if err == nil && have-min(index, have) <= recentMax {
		l.recent.add(index, events)
	}
	return events, err
}

func (l *EventLog) checked(index uint64, limit int) ([][]byte, error) {
	events, err := l.read(bucketEvents, index, limit)
	if err != nil || len(events) == 0 {
		return nil, err
	}
	before, err := l.Sum(index)
	if err != nil {
		return nil, err
	}
	sums, err := l.read(bucketSums, index, len(events))
	if err != nil {
		return nil, err
	}
	for i, leaf := range events {
		before = event.NextSum(before, leaf)
		if !bytes.Equal(before[:], sums[i]) {
			return nil, fmt.Errorf("event %d was altered: %w", index+uint64(i), ErrDamaged)
		}
	}
	return events, nil
}

// Sum returns the sum of the first so many events: equal sums, equal logs. There must be so many.
func (l *EventLog) Sum(events uint64) (statement.Hash, error) {
	if events == 0 {
		return nothing, nil
	}
	found, err := l.read(bucketSums, events-1, 1)
	if err == nil && (len(found) == 0 || len(found[0]) != len(nothing)) {
		err = fmt.Errorf("the checksum of the first %d events is missing: %w", events, ErrDamaged)
	}
	if err != nil {
		return nothing, err
	}
	return statement.Hash(found[0]), nil
}

// read returns at most limit values by index.
func (l *EventLog) read(bucket []byte, index uint64, limit int) ([][]byte, error) {
	have := l.Len()
	if index >= have {
		return nil, nil
	}
	found := make([][]byte, 0, min(uint64(limit), have-index))
	err := guarded(func() error {
		return l.db.View(func(tx *bbolt.Tx) error {
			at := tx.Bucket(bucket).Cursor()
			for k, value := at.Seek(key(index)); len(found) < cap(found); k, value = at.Next() {
				next := index + uint64(len(found))
				if !bytes.Equal(k, key(next)) {
					return fmt.Errorf("%s %d is missing: %w", bucket, next, ErrDamaged)
				}
				found = append(found, slices.Clip(bytes.Clone(value)))
			}
			return nil
		})
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", EventsFile, err)
	}
	return found, nil
}

func key(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
