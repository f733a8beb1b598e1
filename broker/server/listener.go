package server

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/api"
)

// Limits on connections. At the limit, a new connection replaces the one that has been idle for longest. Raft's
// connections and those with an open watch stream are never replaced.
const (
	handshakeTimeout     = 5 * time.Second
	maxConnections       = 24_000
	maxPerAddress        = 2_048
	connectionsInBacklog = 128
	handshakesAtOnce     = 64                     // handshakes whose signature is being made
	handshakeSlotWait    = 500 * time.Millisecond // a caller that waited longer has probably given up or dialled again
)

// Listener accepts connections on the broker's one port, finishes the TLS handshake and passes each connection to HTTP
// or to raft, as both sides agreed by ALPN. Callers of raft have proved a broker's key (api.ServerTLS).
type Listener struct {
	inner       net.Listener
	config      *tls.Config
	http        *queue
	raft        *queue
	connections *connections
	handshakes  chan struct{} // one slot for each handshake whose signature is being made
	// The same for hosts, who come by the thousand and can wait. They get half of the processors.
	hostHandshakes chan struct{}

	log            *slog.Logger
	balancerLogged atomic.Pointer[time.Time] // nil: never
}

// NewListener takes over a TCP listener. Run closes it.
func NewListener(inner net.Listener, config *tls.Config, log *slog.Logger) *Listener {
	l := &Listener{inner: inner, config: config.Clone(), handshakes: make(chan struct{}, handshakesAtOnce),
		hostHandshakes: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		http:           newQueue(inner.Addr()), raft: newQueue(inner.Addr()),
		connections: newConnections(maxConnections, maxPerAddress), log: log}
	l.config.GetConfigForClient = l.limitHandshakes
	return l
}

// limitHandshakes runs after the client's hello and before the costly part of the handshake. Under overload some
// callers are served in time and the others are refused: if each got a share, all would time out and dial again.
func (l *Listener) limitHandshakes(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	conn, is := hello.Conn.(*connection)
	if !is {
		return nil, nil
	}
	slots, patience := l.handshakes, handshakeSlotWait
	if slices.Contains(hello.SupportedProtos, api.ProtocolHost) {
		slots, patience = l.hostHandshakes, api.HostPatience
		conn.timeout.Stop()
		defer conn.timeout.Reset(handshakeTimeout)
	}
	wait := time.NewTimer(patience)
	defer wait.Stop()
	select {
	case slots <- struct{}{}:
	case <-hello.Context().Done():
		return nil, hello.Context().Err()
	case <-wait.C:
		return nil, errors.New("too many TLS handshakes are in progress")
	}
	conn.releaseSlot = sync.OnceFunc(func() { <-slots })
	if hungUp(conn.Conn) { // it gave up while it waited, and has probably dialled again
		return nil, errors.New("the client closed the connection")
	}
	return nil, nil
}

// hungUp reports whether a caller that has nothing to send has closed the connection.
func hungUp(conn net.Conn) (gone bool) {
	below, is := conn.(syscall.Conn)
	if !is {
		return false
	}
	raw, err := below.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		gone = n == 0 && err == nil || errors.Is(err, unix.ECONNRESET)
	})
	return gone || err != nil
}

// HTTP returns the listener of connections for HTTP.
func (l *Listener) HTTP() net.Listener { return l.http }

// Raft returns the listener of connections for raft.
func (l *Listener) Raft() net.Listener { return l.raft }

// Run accepts connections until ctx ends.
func (l *Listener) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { l.inner.Close() })
	defer stop()
	for {
		conn, err := l.inner.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if temporary(err) {
			pause(ctx)
			continue
		}
		if err != nil {
			return err
		}
		if accepted := l.connections.add(conn); accepted != nil {
			go l.handshake(ctx, accepted)
		}
	}
}

// temporary reports whether Accept may succeed again in a moment: file descriptors ran out, or the caller hung up.
func temporary(err error) bool {
	timeout, is := err.(interface{ Temporary() bool })
	return is && timeout.Temporary()
}

func pause(ctx context.Context) {
	select {
	case <-time.After(50 * time.Millisecond):
	case <-ctx.Done():
	}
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

// queue is a listener fed by a Listener.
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

// Close makes Accept fail. Connections that were accepted stay open.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

// Addr returns the port's address.
func (q *queue) Addr() net.Addr { return q.address }
