package cluster

import "github.com/hashicorp/raft"

// heldCandidate describes a node that is stuck as a raft candidate. That happens when the target of a leadership
// transfer loses the election: it records the winner as its leader, but stays a candidate. If the winner then dies, the
// node still believes that it has a leader, and refuses to vote for anyone else. Unless it can win an election itself,
// that lasts for ever.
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
