package cluster

import "github.com/hashicorp/raft"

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
