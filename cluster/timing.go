package cluster

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// How raft is run. packaging/doc/dev/cluster.md gives the reasons for the timeouts under "Timing".
const (
	snapshotAfter        = 2048 // commands
	maxReplayedRevisions = 2    // revisions after the newest snapshot, which are verified again at startup
	trailingCommands     = 10240
	// snapshotCheck is short so that a broker that restarts every few seconds still takes snapshots. Otherwise it would
	// replay more entries at each start.
	snapshotCheck  = 2 * time.Second
	enqueueTimeout = 5 * time.Second
	announceDelay  = 5 * time.Millisecond // time for a further entry to carry the commit index to followers
	readyEvery     = 10 * time.Millisecond

	heartbeatTimeout = 500 * time.Millisecond  // followers start an election after 1 to 3 times this silence
	electionTimeout  = 1000 * time.Millisecond // a candidate tries again after 1 to 2 times this
	// A leader steps down after this long without a majority, which is before any follower starts an election.
	leaseTimeout = 400 * time.Millisecond
)

func raftConfig(id raft.ServerID, log io.Writer) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = id
	c.LogOutput = log
	c.LogLevel = "WARN"
	c.SnapshotThreshold = snapshotAfter
	c.SnapshotInterval = snapshotCheck
	c.TrailingLogs = trailingCommands
	c.NoLegacyTelemetry = true
	c.HeartbeatTimeout = heartbeatTimeout
	c.ElectionTimeout = electionTimeout
	c.LeaderLeaseTimeout = leaseTimeout
	c.ShutdownOnRemove = false // a removed broker keeps running, so that it learns of its removal and can be queried
	return c
}
