package cluster

import (
	"context"
	"net"
	"testing"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

// What the tests of whole clusters see and do inside a node. They are of package cluster_test, because clustertest
// imports this one.

// ReadTimeout is how long a broker looks for a leader before it says that it shows nothing.
const ReadTimeout = readTimeout

// StorageOptions is what is needed to make the disk that the node opens.
func (c Config) StorageOptions() storage.Options {
	return storage.Options{Name: c.Name, Dir: c.Dir, Now: c.Now, Log: c.Log}
}

// Raft is the node's raft.
func (n *Node) Raft() *raft.Raft { return n.raft }

// Knows reports whether the node has met another broker, and remembers its disk.
func (n *Node) Knows(other statement.BrokerName) bool { return n.admission.HasMet(other) }

// Held is how many events the log has.
func (n *Node) Held() uint64 { return n.machine.log.Len() }

// Receive hands the node a message as if another broker had sent it.
func (n *Node) Receive(message raft.RPC) { n.transport.Receive(message) }

// ShowNow shows the state that is there, without asking whether it is the newest.
func (n *Node) ShowNow(fn func(*fsm.State)) error { return n.showState(nil, fn) }

// Origin is what the node's first policies and its restore are known by.
func (n *Node) Origin() statement.Hash { return n.founding.Origin }

// Added is an operator's word that this node may join, or nil.
func (n *Node) Added() *statement.Proof { return n.admission.Added.Load() }

// Stream is how this node reaches others, for a second raft transport beside its own.
func (n *Node) Stream(dial func(context.Context, statement.BrokerName) (net.Conn, error)) raft.StreamLayer {
	return transport.NewOutbound(transport.Network{Dial: dial}, n.admission)
}

// Greeting is what a broker says first.
type Greeting struct {
	Origin statement.Hash
	Disk   statement.Disk
	ID     raft.ServerID
	Added  *statement.Proof
}

// Greeted has somebody with a broker's key greet the node, and returns how the node took it.
func (n *Node) Greeted(t *testing.T, key statement.BrokerName, says Greeting) error {
	t.Helper()
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		hello := transport.Hello{Origin: says.Origin, Disk: says.Disk, ID: says.ID, Added: says.Added}
		if err := hello.Write(near); err == nil {
			_, _ = transport.ReadHello(near) // how the node took it is what counts
		}
	}()
	_, err := n.admission.AcceptHandshake(key, nil, far)
	near.Close()
	far.Close()
	<-done
	return err
}

// TransferTo is HandOver to a broker of the test's choice.
func (n *Node) TransferTo(name statement.BrokerName) error {
	return n.transferLeadership(transport.Seat{Name: name}).Error()
}

// StallTimeout is how long a leader may commit nothing.
const StallTimeout = stallTimeout
