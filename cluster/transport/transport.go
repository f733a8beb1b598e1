package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

const (
	poolSize       = 3               // connections that are kept open to each broker
	messageTimeout = 5 * time.Second // limit for sending a message and receiving its answer
)

// Network provides the connections between brokers, which are addressed by name. The zero value works for a cluster
// with a single broker.
//
// Listener and Dial use TLS from package api, with the addresses and keys in the signed policy. So by the time this
// package sees a connection, both ends have proved that they hold a broker's key.
type Network struct {
	Listener net.Listener // Listener yields connections that negotiated the protocol pim-raft/1. Accept fails only after Close.
	Dial     func(ctx context.Context, name statement.BrokerName) (net.Conn, error)
	// Identify returns the name of the authenticated broker on an accepted connection. If it returns a name and an
	// error, that broker is sent the error and refused. If the name is empty, the connection is closed.
	Identify func(net.Conn) (statement.BrokerName, error)
	Peers    Peers
}

// Status is how a broker describes itself to another one.
type Status struct {
	Disk   statement.Disk
	Events uint64 // number of events that the broker has applied
	Now    statement.Time
	Low    bool // the broker's disk is almost full

	Policies []statement.Proof // policy revisions newer than the caller's
}

// Peers makes the calls between brokers that are not part of raft. Any error counts as no answer.
type Peers interface {
	// Index asks the leader for its current number of events. It fails if that broker does not lead.
	Index(ctx context.Context, leader statement.BrokerName) (uint64, error)
	// Sum asks the leader for the running checksum of its log after the given number of events. The leader must have at
	// least that many.
	//
	// The leader must answer without first having a majority confirm its leadership. The caller is still catching up,
	// and without the caller there may be no majority.
	Sum(ctx context.Context, leader statement.BrokerName, events uint64) (statement.Hash, error)
	// Status asks any broker for its status, and for the policy revisions that it knows after the given one.
	Status(ctx context.Context, name statement.BrokerName, revision uint64) (Status, error)
	// Events asks any broker for committed events from index on, in order. It may return fewer than it has. Like Sum,
	// it returns carryover.ErrArchived for events that the broker has dropped.
	Events(ctx context.Context, from statement.BrokerName, index uint64) ([][]byte, error)
	// ArchiveSnapshot downloads a broker's archive snapshot, and the message in which an operator signed that snapshot. It
	// applies its own timeout, so ctx needs no deadline.
	ArchiveSnapshot(ctx context.Context, from statement.BrokerName) ([]byte, statement.Proof, error)
}

// outbound is how raft reaches other brokers. A broker's name is its address. Every connection begins with a handshake.
type outbound struct {
	Network
	*idleListener // a dummy listener to satisfy raft's interface; Transport accepts the real connections
	admission     *Admission
}

// NewOutbound returns the stream layer through which raft dials other brokers.
func NewOutbound(network Network, admission *Admission) outbound {
	return outbound{Network: network, idleListener: newIdleListener(), admission: admission}
}

// Dial connects to another broker and performs the handshake.
func (o outbound) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	name := statement.BrokerName(address)
	conn, err := o.Network.Dial(ctx, name)
	if err != nil {
		return nil, err
	}
	return conn, o.admission.dialHandshake(name, conn)
}

// Addr is this broker's name.
func (o outbound) Addr() net.Addr { return address(o.admission.name) }

// address is a broker's name as raft's address.
type address string

// Network implements net.Addr.
func (address) Network() string { return "broker" }

func (a address) String() string { return string(a) }

// AppendEntriesPipeline tells raft that pipelining is not supported, so that requests are sent one at a time.
//
// This avoids a bug in raft. When a follower rejects a pipelined request, the goroutine that reads responses can exit.
// The follower then gets no more entries from this leader. It still gets heartbeats, so it never starts an election
// either.
func (*Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// withDefaults fills in Listener and Dial for a single broker, which neither accepts nor makes connections.
func (n Network) withDefaults() Network {
	if n.Listener == nil {
		n.Listener = newIdleListener()
	}
	if n.Dial == nil {
		n.Dial = func(context.Context, statement.BrokerName) (net.Conn, error) {
			return nil, errors.New("this broker has no peers")
		}
	}
	return n
}

// idleListener accepts nothing until it is closed.
type idleListener struct {
	once   sync.Once
	closed chan struct{}
}

func newIdleListener() *idleListener { return &idleListener{closed: make(chan struct{})} }

// Accept waits for Close.
func (m *idleListener) Accept() (net.Conn, error) {
	<-m.closed
	return nil, net.ErrClosed
}

// Close unblocks Accept, which then returns net.ErrClosed.
func (m *idleListener) Close() error {
	m.once.Do(func() { close(m.closed) })
	return nil
}

// Addr returns a placeholder address.
func (m *idleListener) Addr() net.Addr { return address("nobody") }
