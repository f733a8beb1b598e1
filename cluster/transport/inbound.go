package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

// Transport implements raft.Transport.
//
// Outgoing messages share one raft.NetworkTransport, but each incoming connection gets its own. That way we know which
// authenticated broker sent each message, and can check the sender's name in it. Raft itself trusts that name, so a
// non-voting broker could otherwise stand for election under a voter's name.
type Transport struct {
	*raft.NetworkTransport // used only for outgoing connections
	Answers                Answers

	commits    commits
	outbound   outbound
	admission  *Admission
	log        io.Writer
	incoming   chan raft.RPC
	heartbeats chan *raft.AppendEntriesRequest // heartbeats already answered, queued for raft
	resigned   atomic.Pointer[resignation]
	clocks     *Clocks
	ctx        context.Context // cancelled by Close
	stop       context.CancelFunc
	running    sync.WaitGroup

	mu       sync.Mutex            // guards open and snapshot
	open     map[net.Conn]struct{} // nil once closed
	snapshot uint64                // the last raft entry in this broker's newest snapshot
}

// New makes a transport that accepts nothing before Start.
func New(network Network, admission *Admission, clocks *Clocks, log io.Writer) *Transport {
	t := &Transport{outbound: NewOutbound(network.withDefaults(), admission), admission: admission, clocks: clocks, log: log,
		incoming: make(chan raft.RPC), heartbeats: make(chan *raft.AppendEntriesRequest, 1),
		open: map[net.Conn]struct{}{}}
	t.NetworkTransport = raft.NewNetworkTransport(t.outbound, poolSize, messageTimeout, log)
	t.commits.followers = map[raft.ServerID]*follower{}
	t.ctx, t.stop = context.WithCancel(context.Background())
	return t
}

// Consumer returns the channel on which raft receives other brokers' messages.
func (t *Transport) Consumer() <-chan raft.RPC { return t.incoming }

// Start begins to accept connections. Admission.Raft must already be set.
func (t *Transport) Start() {
	t.running.Go(t.acceptAll)
	t.running.Go(t.passHeartbeats)
}

// StartElection makes raft stand for election at once. It is for a node that is the only voter, and so need not wait
// for a heartbeat timeout.
func (t *Transport) StartElection() {
	t.deliver(&raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax})
}

// ReleaseCandidate frees a stuck raft candidate by making it forget its leader, as if the leader had timed out. To do
// that, it gives raft a fake heartbeat that names no leader.
//
// The heartbeat has no entries and carries the candidate's own term, so it changes neither the log nor the term. If a
// leader has been elected in the meantime, that leader is simply elected again.
func (t *Transport) ReleaseCandidate(term uint64) {
	t.deliver(&raft.AppendEntriesRequest{ProtocolVersion: raft.ProtocolVersionMax,
		Term: term})
}

// deliver passes a locally created message to raft, without waiting for the answer.
func (t *Transport) deliver(message any) {
	t.Receive(raft.RPC{RespChan: make(chan raft.RPCResponse, 1), Command: message})
}

// Receive passes a message to raft, as if it had arrived over the network.
func (t *Transport) Receive(rpc raft.RPC) { t.running.Go(func() { t.pass(rpc) }) }

// pass waits until raft's main loop takes a message, or the transport closes.
func (t *Transport) pass(rpc raft.RPC) {
	select {
	case t.incoming <- rpc:
	case <-t.ctx.Done():
	}
}

// Contact dials another broker, performs the handshake, and closes the connection again.
func (t *Transport) Contact(name statement.BrokerName, timeout time.Duration) {
	if conn, err := t.outbound.Dial(raft.ServerAddress(name), timeout); err == nil {
		conn.Close()
	}
}

// acceptAll accepts connections until the listener is closed.
func (t *Transport) acceptAll() {
	for {
		conn, err := t.outbound.Listener.Accept()
		if err != nil {
			return
		}
		t.track(conn)
	}
}

// track serves a connection, and remembers it to close it at the end.
func (t *Transport) track(conn net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		conn.Close()
		return
	}
	t.open[conn] = struct{}{}
	t.running.Go(func() { t.serve(conn) })
}

func (t *Transport) drop(conn net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, conn)
	conn.Close()
}

// serve reads one broker's messages until either side closes.
func (t *Transport) serve(conn net.Conn) {
	defer t.drop(conn)
	name, denied := t.outbound.Identify(conn)
	if name == "" {
		return
	}
	id, err := t.admission.AcceptHandshake(name, denied, conn)
	if err != nil {
		return
	}

	one := &oneConnection{Conn: conn, closed: make(chan struct{}), done: make(chan struct{})}
	inner := raft.NewNetworkTransport(one, 0, messageTimeout, t.log)
	defer func() {
		inner.Close()
		close(one.done)
	}()
	for t.forward(id, inner, one) {
	}
}

// forward passes one message to raft. It returns false at the end of the connection.
func (t *Transport) forward(id raft.ServerID, inner *raft.NetworkTransport, from *oneConnection) bool {
	var rpc raft.RPC
	select {
	case rpc = <-inner.Consumer():
	case <-from.closed:
		return false
	case <-t.ctx.Done():
		return false
	}

	if !t.admit(id, rpc, from) || t.answerHeartbeat(rpc) {
		return true
	}

	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		fitToSnapshot(request, t.snapshotIndex())
	case *raft.InstallSnapshotRequest:
		rpc.Reader = snapshotReader{rpc.Reader, from}
	}

	select {
	case t.incoming <- rpc:
		return true
	case <-from.closed:
		return false
	case <-t.ctx.Done():
		return false
	}
}

// snapshotReader reads a snapshot from another broker, and closes the connection if no data arrives for messageTimeout.
// Without it, a silent sender would block raft's main loop for ever, because that loop reads the snapshot without a
// deadline.
type snapshotReader struct {
	state io.Reader
	conn  net.Conn
}

// Read reads some of the snapshot.
func (r snapshotReader) Read(p []byte) (int, error) {
	silent := time.AfterFunc(messageTimeout, func() { r.conn.Close() })
	defer silent.Stop()
	return r.state.Read(p)
}

// admit reports whether an incoming message may be passed to raft. It refuses a message that is malformed, claims to be
// from another broker, or has a timestamp ahead of most brokers' clocks.
func (t *Transport) admit(id raft.ServerID, rpc raft.RPC, from net.Conn) bool {
	err := checkWellFormed(rpc.Command)
	if err == nil && !namesItsSender(id, rpc.Command) {
		err = fmt.Errorf("it sent a %T in another broker's name", rpc.Command)
	}
	if err != nil {
		t.admission.logRefused(SeatOf(id).Name, err)
		rpc.Respond(nil, err)
		from.Close()
		return false
	}

	ahead, err := t.clocks.check(id, rpc.Command)
	if err == nil && asksForVote(rpc.Command) && !t.admission.mayVote() {
		err = errNoVote
	} else if ahead != 0 {
		t.running.Go(func() { t.clocks.compare(t.ctx, id, ahead) })
	}
	if err == nil {
		return true
	}

	rpc.Respond(nil, err)
	if _, more := rpc.Command.(*raft.InstallSnapshotRequest); more || (!errors.Is(err, errAhead) &&
		!errors.Is(err, errNoVote)) {
		from.Close()
	}
	return false
}

func asksForVote(sent any) bool {
	switch sent.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		return true
	default:
		return false
	}
}

// namesItsSender reports whether the sender in a message's header matches id, the authenticated broker that sent the
// message.
func namesItsSender(id raft.ServerID, sent any) bool {
	says, has := sent.(raft.WithRPCHeader)
	if !has {
		return false
	}
	header := says.GetRPCHeader()
	return raft.ServerID(header.ID) == id && string(header.Addr) == string(SeatOf(id).Name)
}

// Close stops listening and ends every connection.
func (t *Transport) Close() error {
	t.mu.Lock()
	open := t.open
	t.open = nil
	t.mu.Unlock()
	if open == nil {
		return nil
	}

	t.commits.mu.Lock() // Cancel under the lock, so that no commit announcement can start afterwards.
	t.stop()
	t.commits.mu.Unlock()

	err := errors.Join(t.NetworkTransport.Close(), t.outbound.Listener.Close())
	for conn := range open {
		conn.Close()
	}
	t.running.Wait()
	t.commits.sending.Wait()
	return err
}

// oneConnection wraps an accepted connection as a listener that returns only that connection.
type oneConnection struct {
	net.Conn
	accepted atomic.Bool
	once     sync.Once
	closed   chan struct{} // closed when the connection is closed
	done     chan struct{} // closed by Transport.serve after it has shut down this listener's raft transport
}

// Accept returns the connection, once.
func (s *oneConnection) Accept() (net.Conn, error) {
	if !s.accepted.Swap(true) {
		return s, nil
	}
	<-s.done
	return nil, net.ErrClosed
}

// Close closes the connection. It can be called more than once.
func (s *oneConnection) Close() (err error) {
	s.once.Do(func() {
		close(s.closed)
		err = s.Conn.Close()
	})
	return err
}

// Addr implements net.Listener. The address is never dialled.
func (s *oneConnection) Addr() net.Addr { return s.LocalAddr() }

// Dial always fails: this is an accepted connection.
func (s *oneConnection) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, net.ErrClosed
}
