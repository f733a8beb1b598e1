package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	stallTimeout = 10 * time.Second // a leader that has something to commit and commits nothing for so long resigns
	stallEvery   = 1 * time.Second  // how often it looks
)

// progress is how far raft has come.
type progress struct{ term, commit uint64 }

// expectCommit notes that raft is about to get an entry. Raft's own last index does not show an entry that it refuses,
// or one that waits for this broker's disk.
func (n *Node) expectCommit() { n.expected.Store(n.raft.LastIndex() + 1) }

// watchCommits makes a leader resign that commits nothing, until the node closes. Raft keeps a leader for as long as a
// majority answers its heartbeats, even if its disk hangs.
func (n *Node) watchCommits() {
	look := time.NewTicker(stallEvery)
	defer look.Stop()
	var was progress
	var stalled time.Duration // counted in looks, so that a process that was suspended does not resign for that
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
			// Raft may have refused the entry for a passing reason, and nobody else may try again.
			n.raft.Barrier(time.Millisecond)
		case stalled == stallTimeout && !n.alone():
			n.log.Error("STALLED: the leader cannot commit and is stepping down; check the brokers' disks",
				"term", is.term, "for", stalled)
			n.transport.Resign(is.term)
		}
	}
}
