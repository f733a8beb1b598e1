package cluster

import (
	"errors"

	"github.com/hashicorp/raft"
)

const (
	usualEntry   = 4 << 10 // bytes; if raft entries are larger than this on average, fewer of them are kept
	entrySamples = 16
)

// forEntrySize returns a config that makes raft snapshot sooner and keep fewer log entries, if the entries are
// unusually large. This stops raft.db from growing, which matters because the whole file is read at every start.
func forEntrySize(config raft.ReloadableConfig, log raft.LogStore) raft.ReloadableConfig {
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	if errFirst != nil || errLast != nil || last-first < entrySamples {
		return config
	}

	bytes := 0
	for i := range uint64(entrySamples) {
		var entry raft.Log
		// Skip unreadable entries, because raft may be truncating the log.
		if log.GetLog(last-i*((last-first)/entrySamples), &entry) == nil {
			bytes += len(entry.Data)
		}
	}

	times := uint64(1 + bytes/entrySamples/usualEntry)
	config.TrailingLogs = (config.TrailingLogs + times - 1) / times
	config.SnapshotThreshold = (config.SnapshotThreshold + times - 1) / times
	return config
}

// deleteStep is how many old raft entries one transaction deletes. New entries must wait for that transaction.
const deleteStep = 1024

// steppedLog is a log store that deletes old entries without holding up new ones.
type steppedLog struct{ raft.LogStore }

// DeleteRange deletes the oldest or the newest entries of the raft log. After a snapshot there can be 200 000 old
// entries to delete, so that is split into short transactions. The newest entries are deleted in a single transaction,
// so that a crash cannot leave a gap in the log.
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
