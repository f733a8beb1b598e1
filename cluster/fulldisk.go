package cluster

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/fsm"
	"pim-ssh/cluster/storage"
)

const (
	fullRetry = 250 * time.Millisecond
	// freeingWait is how long a failed write waits for DropArchived to take its request for space. DropArchived starts
	// later than the node, so it may not be running yet.
	freeingWait = 30 * time.Second
)

// fullDisk lets a write that failed on a full disk ask the freeFullDisk goroutine to free some space.
type fullDisk struct {
	requests chan chan struct{} // requests to free space; each inner channel is closed after one attempt
	// isFreeing is true while archived events are being dropped on a full disk. Data from the leader is refused
	// meanwhile, so that it does not use up the space that was released for the drop.
	isFreeing atomic.Bool
}

var errFreeing = &fs.PathError{Op: "write", Path: storage.SpareFile, Err: syscall.ENOSPC}

// write runs a callback that stores data from the leader, and asks for space if the disk is full. It does not retry,
// because the leader will send the data again.
func (f *fullDisk) write(do func() error) error {
	if f.isFreeing.Load() {
		return errFreeing
	}
	return f.note(do())
}

// note returns err unchanged. If err means that the disk is full, it also wakes the freeFullDisk goroutine.
func (f *fullDisk) note(err error) error {
	if storage.IsFull(err) {
		select {
		case f.requests <- make(chan struct{}):
		default:
		}
	}
	return err
}

// appendOrFree is like append, but tries harder, because its callers stop the broker if it fails. On a full disk, it
// asks freeFullDisk to drop archived events, and keeps retrying the write until that attempt has finished.
func (m *machine) appendOrFree(index uint64, leaves [][]byte) error {
	err := m.append(index, leaves)
	if !storage.IsFull(err) || !m.hasArchive() {
		return err
	}

	requests := m.full.requests
	attempted := make(chan struct{})
	for timeout := time.After(freeingWait); storage.IsFull(err); err = m.append(index, leaves) {
		select {
		case requests <- attempted:
			requests = nil
			timeout = nil
		case <-time.After(fullRetry):
		case <-attempted:
			return m.append(index, leaves)
		case <-timeout:
			return err
		}
	}
	return err
}

func (m *machine) hasArchive() (has bool) {
	_ = m.read(func(state *fsm.State) { has = spareFor(state) > 0 }) // false if the node has failed
	return has
}

// fullDiskLog is raft's log on a disk that may fill up.
type fullDiskLog struct {
	raft.LogStore
	full *fullDisk
}

// StoreLog stores one entry.
func (l fullDiskLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores entries.
func (l fullDiskLog) StoreLogs(entries []*raft.Log) error {
	return l.full.write(func() error { return l.LogStore.StoreLogs(entries) })
}
