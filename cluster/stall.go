package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	stallTimeout = 10 * time.Second // a leader steps down if pending entries stay uncommitted for this long
	stallEvery   = 1 * time.Second  // how often the leader checks for a stall
)

// progress is raft's current term and commit index.
type progress struct{ term, commit uint64 }

// expectCommit is called just before an entry is submitted to raft, so that watchCommits knows that a commit should
// follow. watchCommits cannot tell that from raft's LastIndex alone, which does not count an entry that raft refused or
// is still writing to disk.
func (n *Node) expectCommit() { n.expected.Store(n.raft.LastIndex() + 1) }

// watchCommits makes a leader step down if it cannot commit, until the node closes. Raft itself keeps a leader for as
// long as a majority answers its heartbeats, even if its disk hangs.
func (n *Node) watchCommits() {
	look := time.NewTicker(stallEvery)
	defer look.Stop()
	var was progress
	// Measure a stall by adding up ticks rather than by the clock, so that it does not count while the process is
	// suspended.
	var stalled time.Duration
	for {
		select {
		case <-look.C:
		case <-n.closing:
			return
		}

		is := progress{n.raft.CurrentTerm(), n.raft.CommitIndex()}
		if is != was || n.raft.State() != raft.Leader || max(n.expected.Load(), n.raft.LastIndex()) <= is.commit {
			was = is
			stalled = 0
			continue
		}

		stalled += stallEvery
		switch {
		case stalled < stallTimeout:
			// Submit a no-op entry to test whether commits work. Raft may have refused the awaited entry for a
			// temporary reason. If nobody resubmitted it, nothing would be committed, and a healthy leader would look
			// stalled.
			n.raft.Barrier(time.Millisecond)
		case stalled == stallTimeout && !n.alone():
			n.log.Error("STALLED: the leader cannot commit and is stepping down; check the brokers' disks",
				"term", is.term, "for", stalled)
			n.transport.Resign(is.term)
		}
	}
}
