package cluster

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// How raft is run. packaging/doc/dev/cluster.md gives the reasons for the timeouts under "Timing".
const (
	snapshotAfter        = 2048 // commands
	maxReplayedRevisions = 2    // a start verifies the policy revisions after the newest snapshot again
	trailingCommands     = 10240
	// a broker that lives for seconds at a time has to get round to one, or replays ever more
	snapshotCheck  = 2 * time.Second
	enqueueTimeout = 5 * time.Second
	announceDelay  = 5 * time.Millisecond // in which another entry may tell followers of a commit
	readyEvery     = 10 * time.Millisecond

	heartbeatTimeout = 500 * time.Millisecond  // a silent leader is doubted after one to three of these
	electionTimeout  = 1000 * time.Millisecond // a candidate that nobody elected waits one to two of these
	// a leader that no majority hears stops leading: before anybody doubts it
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
	c.ShutdownOnRemove = false // who was removed is told so, and may be asked
	return c
}
