package cluster

import (
	"context"
	"net"
	"testing"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

// This file exposes a Node's internals to the tests of whole clusters. Those tests are in package cluster_test, because
// they use clustertest, which imports this package.

// ReadTimeout is how long a read waits for a leader before it fails.
const ReadTimeout = readTimeout

// StorageOptions returns the options for creating the data directory that this configuration opens.
func (c Config) StorageOptions() storage.Options {
	return storage.Options{Name: c.Name, Dir: c.Dir, Now: c.Now, Log: c.Log}
}

// Raft returns the node's raft instance.
func (n *Node) Raft() *raft.Raft { return n.raft }

// Knows reports whether the node has been in contact with another broker and has stored its disk ID.
func (n *Node) Knows(other statement.BrokerName) bool { return n.admission.HasMet(other) }

// EventCount returns the number of events in the node's event log.
func (n *Node) EventCount() uint64 { return n.machine.log.Len() }

// Receive delivers a raft message to the node as if another broker had sent it.
func (n *Node) Receive(message raft.RPC) { n.transport.Receive(message) }

// ReadCurrentState calls fn with the node's current state, without checking that the state is up to date.
func (n *Node) ReadCurrentState(fn func(*fsm.State)) error { return n.showState(nil, fn) }

// Origin returns the ID of the node's cluster: the hash of its first policy revisions, or of the restore message.
func (n *Node) Origin() statement.Hash { return n.founding.Origin }

// Added returns the operator's signed message that added this node to the cluster, or nil.
func (n *Node) Added() *statement.Proof { return n.admission.Added.Load() }

// Stream returns a stream layer that dials other brokers as this node. Tests use it to build a second raft transport.
func (n *Node) Stream(dial func(context.Context, statement.BrokerName) (net.Conn, error)) raft.StreamLayer {
	return transport.NewOutbound(transport.Network{Dial: dial}, n.admission)
}

// Greeting holds the fields of the handshake message (transport.Hello) that a broker sends when it connects.
type Greeting struct {
	Origin statement.Hash
	Disk   statement.Disk
	ID     raft.ServerID
	Added  *statement.Proof
}

// ReceiveGreeting sends the node a handshake from a peer that TLS has authenticated as the broker named by key. It returns
// the error with which the node refused the handshake, or nil.
func (n *Node) ReceiveGreeting(t *testing.T, key statement.BrokerName, says Greeting) error {
	t.Helper()
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		hello := transport.Hello{Origin: says.Origin, Disk: says.Disk, ID: says.ID, Added: says.Added}
		if err := hello.Write(near); err == nil {
			_, _ = transport.ReadHello(near) // only the node's own result is checked
		}
	}()
	_, err := n.admission.AcceptHandshake(key, nil, far)
	near.Close()
	far.Close()
	<-done
	return err
}

// TransferTo is like HandOver, but transfers the leadership to the named broker.
func (n *Node) TransferTo(name statement.BrokerName) error {
	return n.transferLeadership(transport.Seat{Name: name}).Error()
}

// StallTimeout is how long a leader may fail to commit before it steps down.
const StallTimeout = stallTimeout
