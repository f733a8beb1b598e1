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

// expectCommit tells watchCommits that an entry is about to be submitted to raft, so a commit should follow. Raft's
// LastIndex is not enough to detect that, because it omits an entry that raft refuses or is still writing to disk.
func (n *Node) expectCommit() { n.expected.Store(n.raft.LastIndex() + 1) }

// watchCommits makes a leader step down if it cannot commit, until the node closes. Raft itself keeps a leader for as
// long as a majority answers its heartbeats, even if its disk hangs.
func (n *Node) watchCommits() {
	look := time.NewTicker(stallEvery)
	defer look.Stop()
	var was progress
	var stalled time.Duration // counted in ticks, so that time in which the process was suspended is left out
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
			// Submit a no-op entry to test whether commits work. Raft may just have refused the expected entry for a
			// temporary reason, and if nobody retried it, that would look like a stall.
			n.raft.Barrier(time.Millisecond)
		case stalled == stallTimeout && !n.alone():
			n.log.Error("STALLED: the leader cannot commit and is stepping down; check the brokers' disks",
				"term", is.term, "for", stalled)
			n.transport.Resign(is.term)
		}
	}
}
