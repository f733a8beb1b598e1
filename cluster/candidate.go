package cluster

import "github.com/hashicorp/raft"

// heldCandidate is used to detect that this node is stuck as a raft candidate.
//
// A node gets stuck if leadership is transferred to it, but another node wins the election. Raft then records the
// winner as the node's leader, yet leaves the node a candidate. If the winner dies, the node still believes that it has
// a leader, and so refuses to vote for anyone else. It stays stuck for ever, unless it can win an election itself.
type heldCandidate struct {
	term   uint64
	leader raft.ServerAddress // the leader that the candidate has recorded; empty if there is none, or the node is no candidate
}

// heldCandidate checks whether this node looks stuck, by being a raft candidate and having a leader at the same time.
// The result always has the current term, but names the leader only in that case.
func (n *Node) heldCandidate() heldCandidate {
	leader, _ := n.raft.LeaderWithID()
	if n.raft.State() != raft.Candidate {
		leader = ""
	}
	return heldCandidate{n.raft.CurrentTerm(), leader}
}
