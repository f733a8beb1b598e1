package storage

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// errFailed: a write failed, and not for lack of room.
var errFailed = errors.New("the disk failed")

// FailStop ends a broker whose disk has failed. After a failed write or sync any part of the data may be lost, and the
// kernel reports success when it is asked again. So nothing is written after the first failure, unless only space was
// missing, and the disk is not used again.
type FailStop struct {
	Dir  string
	Fail func(error)

	cause atomic.Pointer[error]
}

// Do does one durable write, unless one has failed before.
func (f *FailStop) Do(what string, write func() error) error {
	if why := f.cause.Load(); why != nil {
		return *why
	}
	err := write()
	if err == nil || IsFull(err) || errors.Is(err, ErrDamaged) || errors.Is(err, errFailed) {
		return err
	}
	err = fmt.Errorf("writing %s: %w: %w", what, errFailed, err)
	if f.Fail != nil && f.cause.CompareAndSwap(nil, &err) { // a disk that is being made is in nobody's use
		markDamaged(f.Dir, err)
		f.Fail(err)
	}
	return err
}

// end ends the broker, and writes nothing more; the disk may be used again.
func (f *FailStop) end(why error) {
	if f.Fail != nil && f.cause.CompareAndSwap(nil, &why) {
		f.Fail(why)
	}
}

// errLogCut is why a broker ends whose raft expects more entries than the disk holds.
var errLogCut = errors.New("the disk filled up while raft was replacing the end of its log; free disk space and " +
	"start pim-brokerd again")

// failStopLog is raft's log on a disk that may fail. Raft cuts what another leader contradicts and then writes what
// that one sends; when the second fails it goes on as if nothing had been cut, promises entries that it has not, and
// panics when it is to apply them. So a full disk, which is else no failure, ends the broker there. The disk is whole.
type failStopLog struct {
	raft.LogStore
	disk *FailStop
	cut  *atomic.Bool // and nothing was written since
}

// NewFailStopLog puts raft's log on a disk that may fail.
func NewFailStopLog(log raft.LogStore, stop *FailStop) failStopLog {
	return failStopLog{log, stop, &atomic.Bool{}}
}

// StoreLog stores one entry.
func (s failStopLog) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores entries.
func (s failStopLog) StoreLogs(entries []*raft.Log) error {
	err := s.disk.Do(RaftFile, func() error { return s.LogStore.StoreLogs(entries) })
	if err == nil {
		s.cut.Store(false)
	} else if s.cut.Load() && IsFull(err) {
		s.disk.end(fmt.Errorf("%w: %w", errLogCut, err))
	}
	return err
}

// DeleteRange forgets entries.
func (s failStopLog) DeleteRange(first, last uint64) error {
	newest, err := s.LastIndex()
	if err == nil {
		err = s.disk.Do(RaftFile, func() error { return s.LogStore.DeleteRange(first, last) })
	}
	if err == nil && last >= newest {
		s.cut.Store(true)
	}
	return err
}

// FailStopValues are raft's own values on a disk that may fail.
type FailStopValues struct {
	raft.StableStore
	Disk *FailStop
}

// Set stores a value.
func (s FailStopValues) Set(key, value []byte) error {
	return s.Disk.Do(RaftFile, func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 stores a number. Raft panics if it is told that its term was not stored, so that failure stops the broker
// and returns no error. This is safe because every later write fails: the broker can neither vote in that term nor
// accept an entry or a snapshot.
func (s FailStopValues) SetUint64(key []byte, value uint64) error {
	err := s.Disk.Do(RaftFile, func() error { return s.StableStore.SetUint64(key, value) })
	if err == nil || string(key) != termKey {
		return err
	}
	s.Disk.end(fmt.Errorf("cannot store raft's term: %w", err))
	return nil
}
