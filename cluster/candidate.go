package cluster

import "github.com/hashicorp/raft"

// heldCandidate describes a raft candidate that is stuck because it still has a leader. The target of a leadership
// transfer stays a candidate when another broker wins the election, and notes the winner as its leader. If the winner
// then dies, the candidate refuses to vote for anyone else, and does so for ever if it cannot win itself.
type heldCandidate struct {
	term   uint64
	leader raft.ServerAddress // empty if the node is not such a candidate
}

// heldCandidate returns this node's term and, if the node is a candidate that still has a leader, that leader.
func (n *Node) heldCandidate() heldCandidate {
	leader, _ := n.raft.LeaderWithID()
	if n.raft.State() != raft.Candidate {
		leader = ""
	}
	return heldCandidate{n.raft.CurrentTerm(), leader}
}
