package cluster

import (
	"errors"

	"github.com/hashicorp/raft"
)

const (
	usualEntry   = 4 << 10 // bytes: raft's settings count entries, and are chosen for smaller ones than this
	entrySamples = 16
)

// forEntrySize makes raft's log shorter while its entries are large, so that raft.db, which each start reads, stays as
// small as it is with usual ones.
func forEntrySize(config raft.ReloadableConfig, log raft.LogStore) raft.ReloadableConfig {
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	if errFirst != nil || errLast != nil || last-first < entrySamples {
		return config
	}
	bytes := 0
	for i := range uint64(entrySamples) {
		var entry raft.Log
		if log.GetLog(last-i*((last-first)/entrySamples), &entry) == nil { // raft may be cutting the log
			bytes += len(entry.Data)
		}
	}
	times := uint64(1 + bytes/entrySamples/usualEntry)
	config.TrailingLogs = (config.TrailingLogs + times - 1) / times
	config.SnapshotThreshold = (config.SnapshotThreshold + times - 1) / times
	return config
}

// deleteStep is how many old entries one transaction deletes. New entries wait for it.
const deleteStep = 1024

// steppedLog is a log store that deletes old entries without holding up new ones.
type steppedLog struct{ raft.LogStore }

// DeleteRange deletes a range at either end of raft's log. The start goes in short transactions, because a snapshot
// of a large state covers 200 000 entries. The end goes in one, so that a crash leaves no gap.
func (s steppedLog) DeleteRange(first, last uint64) error {
	log := s.LogStore
	oldest, errFirst := log.FirstIndex()
	newest, errLast := log.LastIndex()
	if err := errors.Join(errFirst, errLast); err != nil {
		return err
	}
	for first = max(first, oldest); last < newest && first+deleteStep <= last; first += deleteStep {
		if err := log.DeleteRange(first, first+deleteStep-1); err != nil {
			return err
		}
	}
	return log.DeleteRange(first, last)
}
