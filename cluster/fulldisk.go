package cluster

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

const (
	fullRetry = 250 * time.Millisecond
	// When a write fails on a full disk, it asks the DropArchived goroutine to free space. freeingWait is how long it
	// waits for that request to be received. The goroutine starts later than the node, so it may not be running yet.
	freeingWait = 30 * time.Second
)

// fullDisk lets a write that failed on a full disk ask the freeFullDisk goroutine to free some space.
type fullDisk struct {
	// A writer asks for space by sending a channel here. freeFullDisk closes that channel after it has tried to free
	// some.
	requests chan chan struct{}
	// isFreeing is true while archived events are being deleted from a full disk. Deleting needs some free space, which
	// was just released from a reserve. Data from the leader is refused meanwhile, so that it cannot use up that space.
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

// appendOrFree is like m.append, but tries to recover from a full disk, because an error here stops the broker. It asks
// the freeFullDisk goroutine to delete archived events, and retries the write until it succeeds or the attempt to free
// space is over.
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
