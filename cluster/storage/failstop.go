package storage

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// errFailed means that a write failed for a reason other than a full disk.
var errFailed = errors.New("the disk failed")

// FailStop wraps disk writes, and stops the broker when one fails for any reason other than a full disk. Nothing more
// is written after that, and the data directory is never used again.
//
// Retrying would be unsafe. After a failed write or sync, any part of the data may be lost, even if the kernel reports
// success for the retry.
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

// errLogCut is the fatal error for a full disk that left raft believing that it still has log entries which it has
// deleted. See failStopLog.
var errLogCut = errors.New("the disk filled up while raft was replacing the end of its log; free disk space and " +
	"start pim-brokerd again")

// failStopLog wraps the raft log, so that a failed write stops the broker.
//
// On a full disk, this wrapper stops the broker in only one case: raft has just deleted entries that conflict with a
// new leader's log, and there is no space for their replacements. If the broker kept running, raft would act as if it
// had deleted nothing. It would acknowledge entries that it lacks, and panic when applying them. The data on disk is
// still intact, so the broker can be restarted.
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

// SetUint64 stores a number. If the number is raft's term and the write fails, SetUint64 stops the broker but returns
// nil, because raft would panic on an error.
//
// Raft then wrongly believes that the term is stored. That is safe, because all later writes fail, so the broker cannot
// vote in that term or accept an entry or a snapshot.
func (s FailStopValues) SetUint64(key []byte, value uint64) error {
	err := s.Disk.Do(RaftFile, func() error { return s.StableStore.SetUint64(key, value) })
	if err == nil || string(key) != termKey {
		return err
	}
	s.Disk.end(fmt.Errorf("cannot store raft's term: %w", err))
	return nil
}
