package cluster

import (
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

// Seats returns the members in the newest raft configuration that this node has, committed or not. It needs no leader.
func (n *Node) Seats() []transport.Seat { return transport.SeatsOf(n.raft) }

// Disk returns the id of this node's disk.
func (n *Node) Disk() statement.Disk { return n.admission.Disk }

// Status returns the status that this node reports to other brokers.
func (n *Node) Status() transport.Status {
	said := transport.Status{Disk: n.admission.Disk, Now: n.now(), Low: n.Low()}
	_ = n.machine.read(func(state *fsm.State) { said.Events = state.Index() }) // a failed node reports 0
	return said
}

// Refusals returns which brokers refused this one lately, and why.
func (n *Node) Refusals() map[statement.BrokerName]transport.Refusal { return n.admission.Refusals() }
