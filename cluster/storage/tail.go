package storage

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// An event of largeEvent bytes or more is compressed individually when it is appended. It is never compressed again:
// the same bytes are later copied into the audit log's bundle files. A client may be waiting for the append, so the
// fastest compression level is used.
const (
	largeEvent = 16 << 10
	largeLevel = gzip.BestSpeed
)

// gzipMagic begins a gzip member.
var gzipMagic = []byte{0x1f, 0x8b}

// isMember reports whether a value in events.db is gzip-compressed. An uncompressed event is JSON, which never starts
// with gzip's magic bytes.
func isMember(value []byte) bool { return bytes.HasPrefix(value, gzipMagic) }

// appendToTail writes new events to events.db. The caller holds l.writing.
func (l *EventLog) appendToTail(events [][]byte) error {
	index := l.Len()
	sum := l.sum
	values := slices.Clone(events)
	sums := make([][]byte, len(events))
	for i, leaf := range events {
		if len(leaf) >= largeEvent && l.compresses.Load() {
			values[i] = tiles.Compress(make([]byte, 0, len(leaf)/4), largeLevel, leaf)
		}
		sum = event.NextSum(sum, leaf)
		sums[i] = bytes.Clone(sum[:])
	}

	err := guarded(func() error {
		return l.db.Update(func(tx *bbolt.Tx) error {
			if err := putValues(tx.Bucket(bucketEvents), index, values); err != nil {
				return err
			}
			return putValues(tx.Bucket(bucketSums), index, sums)
		})
	})
	if err != nil {
		return err
	}

	l.recent.add(index, events) // cache the events, which several readers are about to request
	l.sum = sum
	l.size.Store(index + uint64(len(events)))
	return nil
}

func putValues(to *bbolt.Bucket, index uint64, values [][]byte) error {
	to.FillPercent = 1 // fill pages completely, since keys are only appended
	for i, value := range values {
		if err := to.Put(key(index+uint64(i)), value); err != nil {
			return err
		}
	}
	return nil
}

// readTail reads and verifies the events in [index, end) from events.db. It also returns their stored form, which may
// be compressed. The caller holds one of the log's locks.
func (l *EventLog) readTail(index, end uint64) (events, values [][]byte, err error) {
	sum, err := l.tailSum(index)
	if err != nil {
		return nil, nil, err
	}
	sums, err := l.values(bucketSums, index, end)
	if err != nil {
		return nil, nil, err
	}
	if values, err = l.values(bucketEvents, index, end); err != nil {
		return nil, nil, err
	}

	for i, value := range values {
		leaf, err := leafOf(value)
		sum = event.NextSum(sum, leaf)
		if err != nil || !bytes.Equal(sum[:], sums[i]) {
			return nil, nil, fmt.Errorf("event %d was altered: %w", index+uint64(i), ErrDamaged)
		}
		events = append(events, leaf)
	}
	return events, values, nil
}

func leafOf(value []byte) ([]byte, error) {
	if !isMember(value) {
		return value, nil
	}
	leaves, err := tiles.InflateLeaves(value, 1)
	if err != nil {
		return nil, err
	}
	return leaves[0], nil
}

// tailSum returns the running checksum after the given number of events, which must be at least l.tail.
func (l *EventLog) tailSum(events uint64) (statement.Hash, error) {
	if events == 0 {
		return nothing, nil
	}
	found, err := l.values(bucketSums, events-1, events)
	if err == nil && len(found[0]) != len(nothing) {
		err = fmt.Errorf("the checksum of the first %d events is missing: %w", events, ErrDamaged)
	}
	if err != nil {
		return nothing, err
	}
	return statement.Hash(found[0]), nil
}

// values returns the values of a bucket from index to end.
func (l *EventLog) values(bucket []byte, index, end uint64) (found [][]byte, err error) {
	err = l.view(func(tx *bbolt.Tx) error {
		at := tx.Bucket(bucket).Cursor()
		for k, value := at.Seek(key(index)); index < end; k, value = at.Next() {
			if !bytes.Equal(k, key(index)) {
				return fmt.Errorf("%s %d is missing: %w", bucket, index, ErrDamaged)
			}
			found = append(found, slices.Clip(bytes.Clone(value)))
			index++
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", EventsFile, err)
	}
	return found, nil
}

// length returns a bucket's highest key plus one, or 0 if the bucket is empty.
func length(b *bbolt.Bucket) uint64 {
	last, _ := b.Cursor().Last()
	if last == nil {
		return 0
	}
	return binary.BigEndian.Uint64(last) + 1
}

func key(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
