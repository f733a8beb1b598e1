package storage

import (
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// memberBytes is how many bytes of small events are compressed together. A bundle's file consists of such sections
// ("gzip members"), and reading one event decompresses its whole section.
const memberBytes = 64 << 10

// sealedBundle describes the compressed file that holds one bundle of 256 events: the size and checksums of each of its
// sections. It is stored in events.db.
type sealedBundle struct {
	before  statement.Hash // running checksum of all events before the bundle
	members []member
}

// member describes one gzip member of a bundle's file, that is, a section that can be decompressed on its own.
type member struct {
	Events uint16
	Bytes  uint32
	CRC    uint32         // covers the compressed bytes, since gzip's own CRC omits header and padding
	Sum    statement.Hash // checksum of the whole event log, up to the last event in this gzip member
}

func (b sealedBundle) encode(n uint64) []byte {
	data, _ := binary.Append(b.before[:], binary.BigEndian, b.members) // cannot fail for fixed-size values
	return withCRC(key(n), data)
}

// readBundle reads the index of bundle n from events.db. The caller holds one of the log's locks.
func (l *EventLog) readBundle(n uint64) (b sealedBundle, err error) {
	values, err := l.values(bucketBundles, n, n+1)
	if err != nil {
		return b, err
	}
	data, isIntact := withoutCRC(key(n), values[0])
	if !isIntact || len(data) < len(b.before) {
		return b, fmt.Errorf("%s: the checksums of bundle %d were altered: %w", EventsFile, n, ErrDamaged)
	}
	data = data[copy(b.before[:], data):]
	b.members = make([]member, len(data)/binary.Size(member{}))
	_, err = binary.Decode(data, binary.BigEndian, b.members)
	return b, err
}

// sealedEnd returns the index of the event after the last one that is in a compressed file, or 0 if there are no such
// files.
func sealedEnd(tx *bbolt.Tx) uint64 {
	if bundles := tx.Bucket(bucketBundles); bundles != nil {
		return length(bundles) * logtree.Width
	}
	return 0
}

// bundlePath returns the name of a bundle's file: events/000.gz, events/x001/067.gz.
func (l *EventLog) bundlePath(n uint64) string {
	inAuditLog := tiles.BundlePath(n, logtree.Width)
	return filepath.Join(l.dir, EventsDir, strings.TrimPrefix(inAuditLog, "tile/entries/")+tiles.GzipSuffix)
}

// sealedEvents holds consecutive events that were read from a compressed file. The field "first" is the index of
// events[0], and "before" is the running checksum of all earlier events.
type sealedEvents struct {
	first  uint64
	before statement.Hash
	events [][]byte
}

// readSealed reads and verifies the events in [index, end) from their compressed file. It decompresses whole sections
// of the file, so the result may include neighbouring events. The caller holds one of the log's locks.
func (l *EventLog) readSealed(index, end uint64) (sealedEvents, error) {
	b, err := l.readBundle(index / logtree.Width)
	if err != nil {
		return sealedEvents{}, err
	}

	read := sealedEvents{first: tiles.First(index), before: b.before}
	offset := int64(0)
	for read.first+uint64(b.members[0].Events) <= index {
		m := b.members[0]
		read.first += uint64(m.Events)
		read.before = m.Sum
		offset += int64(m.Bytes)
		b.members = b.members[1:]
	}

	file, err := openSealed(l.bundlePath(index / logtree.Width))
	if err != nil {
		return read, err
	}
	defer file.Close()
	for sum := read.before; read.first+uint64(len(read.events)) < end; b.members = b.members[1:] {
		m := b.members[0]
		data, err := file.read(offset, int64(m.Bytes))
		if err != nil {
			return read, err
		}
		events, err := tiles.InflateLeaves(data, int(m.Events))
		sum = sumAfter(sum, events)
		if err != nil || sum != m.Sum || crc32.ChecksumIEEE(data) != m.CRC {
			return read, file.altered()
		}
		read.events = append(read.events, events...)
		offset += int64(m.Bytes)
	}
	return read, nil
}

// sealNext writes the oldest unsealed bundle to a compressed file. The events also stay in events.db until they are
// pruned. The caller holds l.compacting.
func (l *EventLog) sealNext() error {
	n := l.tail / logtree.Width
	b, data, err := l.compressNext()
	if err == nil {
		err = l.writeSealed(l.bundlePath(n), data)
	}
	if err != nil {
		return err
	}

	return l.commit(func(tx *bbolt.Tx) error {
		bundles, err := tx.CreateBucketIfNotExists(bucketBundles)
		if err != nil {
			return err
		}
		return putValues(bundles, n, [][]byte{b.encode(n)})
	}, func() { l.tail += logtree.Width })
}

// compressNext compresses the oldest bundle of events that is not sealed yet. It returns the metadata to store in
// events.db, and the contents of the bundle's file.
func (l *EventLog) compressNext() (b sealedBundle, data []byte, err error) {
	events, values, err := l.readTail(l.tail, l.tail+logtree.Width)
	if err == nil {
		b.before, err = l.tailSum(l.tail)
	}
	if err != nil {
		return b, nil, err
	}

	sum := b.before
	for group := range groups(values) {
		from := len(data)
		data = appendMember(data, gzip.DefaultCompression, group)
		for range group {
			sum = event.NextSum(sum, events[0])
			events = events[1:]
		}
		b.members = append(b.members, member{uint16(len(group)), uint32(len(data) - from), crc32.ChecksumIEEE(data[from:]), sum})
	}
	return b, data, nil
}

// groups splits stored events into groups that each become one gzip member. An event that is already compressed forms
// its own group.
func groups(values [][]byte) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		for len(values) > 0 {
			n := 1
			size := len(values[0])
			for n < len(values) && !isMember(values[0]) && !isMember(values[n]) && size+len(values[n]) <= memberBytes {
				size += len(values[n])
				n++
			}
			if !yield(values[:n]) {
				return
			}
			values = values[n:]
		}
	}
}

func appendMember(to []byte, level int, group [][]byte) []byte {
	if isMember(group[0]) {
		return append(to, group[0]...)
	}
	return tiles.Compress(to, level, group...)
}

// SealedBundles returns the range [first, end) of bundles that are stored in files.
func (l *EventLog) SealedBundles() (first, end uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.archived.Size / logtree.Width, l.tail / logtree.Width
}

// Bundle reads bundle n, a group of 256 events. If the bundle already has its own compressed file, Bundle returns only
// that file's path, and the caller must not modify the file.
//
// Otherwise it returns the bundle's first "width" events, in the same gzip format. It copies them as they are stored in
// events.db, without compressing or verifying them.
func (l *EventLog) Bundle(n, width uint64) (data []byte, path string, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	switch index := n * logtree.Width; {
	case index < l.archived.Size:
		return nil, "", errArchived(index)
	case index < l.tail:
		return nil, l.bundlePath(n), nil
	case index+width > l.Len():
		return nil, "", fmt.Errorf("the event database ends at %d, before event %d", l.Len(), index+width)
	}

	values, err := l.values(bucketEvents, n*logtree.Width, n*logtree.Width+width)
	size := 0
	for _, value := range values {
		size += len(value) + 64
	}
	data = slices.Grow(data, size)
	for group := range groups(values) {
		data = appendMember(data, gzip.NoCompression, group)
	}
	return data, "", l.noting(err)
}
