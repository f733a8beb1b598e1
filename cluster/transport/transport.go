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
	messageTimeout = 5 * time.Second // until a message is sent and answered
)

// Network is how brokers reach each other, by name: where a broker is and which key it must hold is for signed policy
// to say. Both sides of every connection have proved the key of a broker before cluster sees it: package api's TLS does
// that for Listener and for Dial. The zero value is the network of a cluster of one.
type Network struct {
	Listener net.Listener // connections that agreed on pim-raft/1; Accept fails only once it is closed
	Dial     func(ctx context.Context, name statement.BrokerName) (net.Conn, error)
	// Identify returns the broker whose key the other side of an accepted connection proved. A broker that comes with
	// an error is sent that error and refused. Without a name the connection ends.
	Identify func(net.Conn) (statement.BrokerName, error)
	Peers    Peers
}

// Status is how a broker describes itself to another one.
type Status struct {
	Disk   statement.Disk
	Events uint64 // folded
	Now    statement.Time
	Low    bool // its disk is almost full

	Policies []statement.Proof // that it knows after the one that it was asked about
}

// Peers asks other brokers what raft does not say. Errors of any kind mean no answer.
type Peers interface {
	// Index asks a broker, which must lead, how many events there are by now.
	Index(ctx context.Context, leader statement.BrokerName) (uint64, error)
	// Sum asks a broker for the sum of the first so many events, of which it has so many. ErrNoSums says that its build
	// makes none. That broker must not have to find out first whether it leads: it may need the one that asks for that.
	Sum(ctx context.Context, leader statement.BrokerName, events uint64) (statement.Hash, error)
	// Status asks a broker, which need not lead, how it is, and which policies it knows after a revision.
	Status(ctx context.Context, name statement.BrokerName, revision uint64) (Status, error)
	// Events asks any broker for committed events from index on, in order; fewer than there are, if it likes.
	// Like Sum, it returns carryover.ErrArchived for what that broker has dropped.
	Events(ctx context.Context, from statement.BrokerName, index uint64) ([][]byte, error)
	// Carryover asks any broker for what stands for its dropped events, and for the operator's statement about that.
	// It sets its own deadline.
	Carryover(ctx context.Context, from statement.BrokerName) ([]byte, statement.Proof, error)
}

// outbound is how raft reaches other brokers. A broker's name is its address. Every connection begins with a handshake.
type outbound struct {
	Network
	*idleListener // nothing comes in here
	admission     *Admission
}

// NewOutbound dials the brokers of a network.
func NewOutbound(network Network, admission *Admission) outbound {
	return outbound{Network: network, idleListener: newIdleListener(), admission: admission}
}

// Dial reaches another broker.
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

// Network names no network.
func (address) Network() string { return "broker" }

func (a address) String() string { return string(a) }

// AppendEntriesPipeline declines: one request follows the other. Raft's pipeline can lose the reader of its answers
// when a follower says no, and then sends that follower nothing more for as long as this leader leads, while heartbeats
// keep it content.
func (*Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// withDefaults fills what a cluster of one leaves out: it accepts and reaches no other broker.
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

// Close ends Accept.
func (m *idleListener) Close() error {
	m.once.Do(func() { close(m.closed) })
	return nil
}

// Addr names nobody.
func (m *idleListener) Addr() net.Addr { return address("nobody") }
