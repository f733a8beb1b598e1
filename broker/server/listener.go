package server

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
)

// Limits on connections. At the limit, a new connection replaces the one that has been idle for longest. Raft's
// connections and those with an open watch stream are never replaced.
const (
	handshakeTimeout     = 5 * time.Second
	maxConnections       = 24_000
	maxPerAddress        = 2_048
	connectionsInBacklog = 128
)

// Listener accepts connections on the broker's single port, completes the TLS handshake, and passes each connection to
// HTTP or Raft according to ALPN. api.ServerTLS ensures that Raft clients authenticate with a broker's key.
type Listener struct {
	inner       net.Listener
	config      *tls.Config
	http        *queue
	raft        *queue
	connections *connections

	hosts          *hostQueue
	hostsShed      atomic.Uint64
	raftHandshakes *handshakeSlots
	handshakes     *handshakeSlots // for clients that are neither hosts nor Raft

	log            *slog.Logger
	balancerLogged atomic.Pointer[time.Time] // when logBalancer last logged; nil if never
}

// NewListener takes over a TCP listener. Run closes it.
func NewListener(inner net.Listener, config *tls.Config, log *slog.Logger) *Listener {
	l := &Listener{inner: inner, config: config.Clone(), hosts: newHostQueue(runtime.GOMAXPROCS(0)),
		raftHandshakes: newHandshakeSlots(), handshakes: newHandshakeSlots(),
		http: newQueue(inner.Addr()), raft: newQueue(inner.Addr()),
		connections: newConnections(maxConnections, maxPerAddress), log: log}
	l.config.GetConfigForClient = l.limitHandshakes
	return l
}

// HTTP returns the listener of connections for HTTP.
func (l *Listener) HTTP() net.Listener { return l.http }

// Raft returns the listener of connections for raft.
func (l *Listener) Raft() net.Listener { return l.raft }

// Run accepts connections until ctx ends. When it returns, the port is free.
func (l *Listener) Run(ctx context.Context) error {
	// Use OnceFunc so that a second call waits until the port is really closed. A second call of Close itself could
	// return while the first is still running.
	closePort := sync.OnceFunc(func() { l.inner.Close() })
	defer closePort()
	defer context.AfterFunc(ctx, closePort)()

	for {
		conn, err := l.inner.Accept()
		if ctx.Err() != nil {
			if err == nil {
				conn.Close()
			}
			return nil
		}
		if temporary(err) {
			backoff.Sleep(ctx, 50*time.Millisecond)
			continue
		}
		if err != nil {
			return err
		}
		if accepted := l.connections.add(conn); accepted != nil {
			go l.handshake(ctx, accepted)
			// Yield before accepting more. A burst of connections then waits in the kernel's backlog, instead of
			// becoming goroutines that compete with Raft for the CPU.
			runtime.Gosched()
		}
	}
}

// temporary reports whether Accept may succeed again in a moment: file descriptors ran out, or the caller hung up.
func temporary(err error) bool {
	timeout, is := err.(interface{ Temporary() bool })
	return is && timeout.Temporary()
}

// handshake finishes the handshake and passes the connection on.
func (l *Listener) handshake(ctx context.Context, conn *connection) {
	secure := tls.Server(conn, l.config)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn.timeout = time.AfterFunc(handshakeTimeout, cancel)
	defer conn.timeout.Stop()

	err := secure.HandshakeContext(ctx)
	conn.endHandshake()
	if err != nil {
		l.logBalancer(conn.RemoteAddr(), err)
		conn.Close()
		return
	}

	to := l.http
	if secure.ConnectionState().NegotiatedProtocol == api.ProtocolRaft {
		to = l.raft
		conn.keep()
	}
	to.put(ctx, secure)
}

// queue is a net.Listener that hands out connections after Listener has accepted them and completed their TLS
// handshake. There is one queue for HTTP and one for Raft.
type queue struct {
	address net.Addr
	ready   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func newQueue(address net.Addr) *queue {
	return &queue{address: address, ready: make(chan net.Conn, connectionsInBacklog), closed: make(chan struct{})}
}

// put passes a connection to Accept, or closes it when nobody accepts it in time.
func (q *queue) put(ctx context.Context, conn net.Conn) {
	select {
	case q.ready <- conn:
		select {
		case <-q.closed: // Close may have drained the backlog before conn was added, so drain it again
			q.closeBacklog()
		default:
		}
	case <-q.closed:
		conn.Close()
	case <-ctx.Done():
		conn.Close()
	}
}

// Accept waits for the next connection.
func (q *queue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.ready:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

// Close makes Accept fail, and closes the backlog. Connections that were accepted stay open.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.closed) })
	q.closeBacklog()
	return nil
}

// closeBacklog closes the connections that nobody will accept, so that their callers do not wait for a timeout.
func (q *queue) closeBacklog() {
	for {
		select {
		case conn := <-q.ready:
			conn.Close()
		default:
			return
		}
	}
}

// Addr returns the port's address.
func (q *queue) Addr() net.Addr { return q.address }
