package storage

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// errFailed means that a write failed for a reason other than a full disk.
var errFailed = errors.New("the disk failed")

// FailStop stops a broker whose disk has failed. After a failed write or sync, any part of the data may be lost, even
// though the kernel reports success on a retry. So after the first failure other than a full disk, nothing more is
// written and the disk is never used again.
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
	if f.Fail != nil && f.cause.CompareAndSwap(nil, &err) { // Fail is nil while the disk is being formatted
		markDamaged(f.Dir, err)
		f.Fail(err)
	}
	return err
}

// end stops the broker and refuses further writes, but does not mark the disk as damaged.
func (f *FailStop) end(why error) {
	if f.Fail != nil && f.cause.CompareAndSwap(nil, &why) {
		f.Fail(why)
	}
}

// errLogCut stops a broker when raft believes that it has more entries than the disk holds.
var errLogCut = errors.New("the disk filled up while raft was replacing the end of its log; free disk space and " +
	"start pim-brokerd again")

// failStopLog wraps the raft log, so that a failed write stops the broker.
//
// A full disk normally does not stop it, with one exception: raft has just deleted entries that conflict with a new
// leader's, and cannot store their replacements. Raft would carry on as if it had deleted nothing, acknowledge entries
// that it lacks, and panic when applying them. The data on disk is still intact in that case.
type failStopLog struct {
	raft.LogStore
	disk *FailStop
	cut  *atomic.Bool // the end of the log was deleted, and nothing has been written since
}

// NewFailStopLog wraps a raft log so that a failed write stops the broker.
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

// DeleteRange deletes a range of entries, and remembers whether that removed the end of the log.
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

// FailStopValues wraps raft's stable store so that a failed write stops the broker.
type FailStopValues struct {
	raft.StableStore
	Disk *FailStop
}

// Set stores a value.
func (s FailStopValues) Set(key, value []byte) error {
	return s.Disk.Do(RaftFile, func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 stores a number. If storing raft's term fails, it stops the broker but returns nil, because raft would
// panic on the error. Hiding the error is safe, because all later writes fail, so the broker cannot vote in that term
// or accept an entry or a snapshot.
func (s FailStopValues) SetUint64(key []byte, value uint64) error {
	err := s.Disk.Do(RaftFile, func() error { return s.StableStore.SetUint64(key, value) })
	if err == nil || string(key) != termKey {
		return err
	}
	s.Disk.end(fmt.Errorf("cannot store raft's term: %w", err))
	return nil
}
