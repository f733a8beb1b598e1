package cluster

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// How raft is run. packaging/doc/dev/cluster.md gives the reasons for the timeouts under "Timing".
const (
	snapshotAfter = 2048 // commands between raft snapshots
	// maxReplayedRevisions is how many policy revisions may follow the last raft snapshot before a new one is taken
	// early. Those revisions must be verified again at every start.
	maxReplayedRevisions = 2
	trailingCommands     = 10240
	// snapshotCheck is how often raft checks whether a snapshot is due. It is short, so that even a broker that
	// restarts every few seconds takes snapshots. Otherwise each start would have more entries to replay than the last.
	snapshotCheck  = 2 * time.Second
	enqueueTimeout = 5 * time.Second
	// announceDelay is how long the leader waits before announcing a commit, in case the next entry tells the followers
	// anyway.
	announceDelay = 5 * time.Millisecond
	readyEvery    = 10 * time.Millisecond

	// Followers start an election after hearing no leader for 1 to 3 times heartbeatTimeout.
	heartbeatTimeout = 500 * time.Millisecond
	electionTimeout  = 1000 * time.Millisecond // A candidate retries an election after 1 to 2 times electionTimeout.
	// A leader steps down if it cannot reach a majority for leaseTimeout. This is less than heartbeatTimeout, so the
	// leader is gone before any follower starts an election.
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
