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
	fullRetry   = 250 * time.Millisecond
	freeingWait = 30 * time.Second // how long a write waits for DropArchived, which starts after the node
)

// fullDisk connects the writes that fail for lack of space with freeFullDisk.
type fullDisk struct {
	requests chan chan struct{} // requests to free space; each inner channel is closed after one attempt
	// isFreeing is set while archived events are being dropped. It stops data from the leader from filling the spare
	// space.
	isFreeing atomic.Bool
}

var errFreeing = &fs.PathError{Op: "write", Path: storage.SpareFile, Err: syscall.ENOSPC}

// write stores something that the leader has sent, and will send again if the disk is full.
func (f *fullDisk) write(do func() error) error {
	if f.isFreeing.Load() {
		return errFreeing
	}
	return f.note(do())
}

// note asks freeFullDisk for space if err means that the disk is full. It returns err.
func (f *fullDisk) note(err error) error {
	if storage.IsFull(err) {
		select {
		case f.requests <- make(chan struct{}):
		default:
		}
	}
	return err
}

// appendOrFree is like append, for callers that stop the broker on failure. If the disk is full, it asks for space and
// retries the write until that one attempt to free space has finished.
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
