package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strconv"

	"go.etcd.io/bbolt"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// archiveSnapshotPrefix is the start of the archive snapshot's file name in EventsDir. The rest is the number of archived
// events, as in carryover-512.
//
// The snapshot contains full copies of a few archived events. To find those, the file has an index after the snapshot:
// one keptRow with a checksum for each event, in order.
const archiveSnapshotPrefix = "carryover-"

// archived describes the archive snapshot's file, and is stored in events.db. The zero value means that nothing is
// archived.
type archived struct {
	Size  uint64         // how many events are archived
	Sum   statement.Hash // running checksum of the archived events
	Bytes int64          // length of the archive snapshot
	Hash  statement.Hash // hash of the archive snapshot
	Kept  int64          // number of entries in the index (see keptRow) that follows the snapshot in its file
}

// keptRow is one entry in the index of an archive snapshot's file. The snapshot includes some archived events in full,
// and a keptRow says where one of them is.
type keptRow struct {
	Index         uint64
	Offset, Bytes int64
	Hash          statement.Hash
}

const keptRowBytes = 8 + 8 + 8 + 32 + 4

func readArchived(tx *bbolt.Tx) (a archived, err error) {
	if stored := tx.Bucket(bucketDisk).Get(keyArchived); stored != nil && !decodeChecked(keyArchived, stored, &a) {
		err = fmt.Errorf("the checksums of the archive snapshot were altered: %w", ErrDamaged)
	}
	return a, err
}

func encodeChecked[T archived | keptRow](place []byte, value T) []byte {
	data, _ := binary.Append(nil, binary.BigEndian, value) // cannot fail for a fixed-size value
	return withCRC(place, data)
}

func decodeChecked[T archived | keptRow](place, stored []byte, into *T) bool {
	data, isIntact := withoutCRC(place, stored)
	_, err := binary.Decode(data, binary.BigEndian, into)
	return isIntact && err == nil
}

func (a archived) path(dir string) string {
	return filepath.Join(dir, EventsDir, archiveSnapshotPrefix+strconv.FormatUint(a.Size, 10))
}

// checkFile checks that the archive snapshot's file exists and is not truncated.
func (a archived) checkFile(dir string) error {
	if a.Size == 0 {
		return nil
	}
	file, err := openSealed(a.path(dir))
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.read(a.Bytes+a.Kept*keptRowBytes-1, 1)
	return err
}

// First returns the index of the first event that is not archived.
func (l *EventLog) First() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.archived.Size
}

// ArchiveSnapshot reads and verifies the archive snapshot, which holds the state after the archived events. It returns nil if
// no events are archived.
func (l *EventLog) ArchiveSnapshot() (*carryover.Snapshot, error) {
	c, err := l.readArchiveSnapshot()
	return c, l.noting(err)
}

func (l *EventLog) readArchiveSnapshot() (*carryover.Snapshot, error) {
	a, file, err := l.openArchiveSnapshot()
	if err != nil || a.Size == 0 {
		return nil, err
	}
	defer file.Close()
	data, err := file.read(0, a.Bytes)
	if err != nil {
		return nil, err
	}
	if statement.HashOf(data) != a.Hash {
		return nil, file.altered()
	}
	return carryover.Parse(data)
}

// openArchiveSnapshot opens the archive snapshot's file, if anything is archived. The open file stays readable even if Drop
// replaces it.
func (l *EventLog) openArchiveSnapshot() (a archived, file sealedFile, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	a = l.archived
	if a.Size > 0 {
		file, err = openSealed(a.path(l.dir))
	}
	return a, file, err
}

// readKept reads an archived event, if it is one of the few that were copied into the archive snapshot. It finds the
// event by binary search in the file's index.
func (l *EventLog) readKept(index uint64) ([][]byte, error) {
	a, file, err := l.openArchiveSnapshot()
	if err != nil {
		return nil, err
	}
	defer file.Close()

	for low, high := int64(0), a.Kept; low < high; {
		middle := (low + high) / 2
		data, err := file.read(a.Bytes+middle*keptRowBytes, keptRowBytes)
		var row keptRow
		switch {
		case err != nil:
			return nil, err
		case !decodeChecked(key(uint64(middle)), data, &row):
			return nil, file.altered()
		case row.Index < index:
			low = middle + 1
		case row.Index > index:
			high = middle
		default:
			return row.read(file)
		}
	}
	return nil, errArchived(index)
}

func (r keptRow) read(file sealedFile) ([][]byte, error) {
	leaf, err := file.read(r.Offset, r.Bytes)
	if err != nil {
		return nil, err
	}
	if statement.HashOf(leaf) != r.Hash {
		return nil, file.altered()
	}
	return [][]byte{leaf}, nil
}

// keptRows builds the index that says where each event's copy is in an archive snapshot. The copies are at the end of
// the snapshot, so it searches the snapshot's bytes from the end.
func keptRows(c *carryover.Snapshot) []byte {
	rows := make([]byte, len(c.Kept())*keptRowBytes)
	data := c.Bytes()
	for i := len(c.Kept()) - 1; i >= 0; i-- {
		kept := c.Kept()[i]
		data = data[:bytes.LastIndex(data, kept.Leaf)]
		row := keptRow{kept.Index, int64(len(data)), int64(len(kept.Leaf)), statement.HashOf(kept.Leaf)}
		copy(rows[i*keptRowBytes:], encodeChecked(key(uint64(i)), row))
	}
	return rows
}

// Drop durably stores an archive snapshot, and then deletes the events that the snapshot covers. If it covers more
// events than the log has, the log skips ahead, so that the next event follows the snapshot. If it covers only events
// that are already deleted, Drop does nothing.
//
// The caller must have verified that an operator signed the snapshot.
func (l *EventLog) Drop(c *carryover.Snapshot) error {
	l.compacting.Lock()
	defer l.compacting.Unlock()
	if c.Size() <= l.archived.Size {
		return nil
	}
	if err := l.checkSnapshotMatches(c); err != nil {
		return err
	}

	a := archived{c.Size(), c.Sum(), int64(len(c.Bytes())), statement.HashOf(c.Bytes()), int64(len(c.Kept()))}
	if err := l.writeSealed(a.path(l.dir), c.Bytes(), keptRows(c)); err != nil {
		return err
	}
	// Remove any file that an interrupted sealNext left behind.
	if err := atomicfile.RemoveNoSync(l.bundlePath(l.tail / logtree.Width)); err != nil {
		return err
	}

	err := l.commit(func(tx *bbolt.Tx) error {
		if err := tx.Bucket(bucketSums).Put(key(a.Size-1), a.Sum[:]); err != nil {
			return err
		}
		return tx.Bucket(bucketDisk).Put(keyArchived, encodeChecked(keyArchived, a))
	}, func() {
		l.archived = a
		l.tail = max(l.tail, a.Size)
		if l.Len() < a.Size {
			l.sum = a.Sum
			l.size.Store(a.Size)
		}
	})

	if err == nil {
		err = l.step(StepRemoveArchiveSnapshot, l.removeLeftovers)
	}
	for isDone := false; err == nil && !isDone; {
		isDone, err = l.removeArchived()
	}
	return err
}

// checkSnapshotMatches refuses an archive snapshot whose checksum does not match this log's events.
func (l *EventLog) checkSnapshotMatches(c *carryover.Snapshot) error {
	if c.Size() > l.Len() {
		return nil
	}
	sum, err := l.Sum(c.Size())
	if err == nil && sum != c.Sum() {
		err = fmt.Errorf("the archive snapshot does not match the first %d events on this broker: %w", c.Size(), errDiffers)
	}
	return l.noting(err)
}
