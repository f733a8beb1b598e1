package cluster

import (
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

// Seats returns raft's configuration as far as this node knows it, whoever leads: the newest one, committed or not.
func (n *Node) Seats() []transport.Seat { return transport.SeatsOf(n.raft) }

// Disk returns the id of this node's disk.
func (n *Node) Disk() statement.Disk { return n.admission.Disk }

// Status returns what this node answers to another one.
func (n *Node) Status() transport.Status {
	said := transport.Status{Disk: n.admission.Disk, Now: n.now(), Low: n.Low()}
	_ = n.machine.read(func(state *fsm.State) { said.Events = state.Index() }) // a node that failed has nothing to say
	return said
}

// Refusals returns which brokers refused this one lately, and why.
func (n *Node) Refusals() map[statement.BrokerName]transport.Refusal { return n.admission.Refusals() }
