package cluster

import "github.com/hashicorp/raft"

// heldCandidate describes a candidate that still has a leader. A broker that was asked to take leadership over stays a
// candidate when it hears the winner of that election, and notes it as its leader. If the winner dies then, the
// candidate refuses its vote to everybody else because of that leader, without end if it cannot win itself.
type heldCandidate struct {
	term   uint64
	leader raft.ServerAddress // "": none
}

// heldCandidate returns the state of this node. The leader is empty unless the node is such a candidate.
func (n *Node) heldCandidate() heldCandidate {
	leader, _ := n.raft.LeaderWithID()
	if n.raft.State() != raft.Candidate {
		leader = ""
	}
	return heldCandidate{n.raft.CurrentTerm(), leader}
}
