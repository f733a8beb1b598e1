package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/api"
)

const (
	handshakesAtOnce = 64 // how many TLS handshakes may do their expensive cryptography at once
	// handshakeSlotWait is how long a handshake may wait for its turn. After that, the client has probably given up or
	// reconnected.
	handshakeSlotWait = 500 * time.Millisecond

	recordTypeHandshake = 22 // TLS record type "handshake", the first byte of the server's response (RFC 8446, 5.1)
)

var errTooManyHandshakes = errors.New("too many TLS handshakes are in progress")

// limitHandshakes limits concurrent TLS handshakes. It runs after the ClientHello, before the expensive cryptography.
// Under overload it refuses some clients so that the rest finish in time. If all of them shared the CPU, all would time
// out and reconnect.
//
// Hosts, Raft and other clients have separate queues. The queue is chosen by the client's ALPN protocol, which is not
// authenticated.
func (l *Listener) limitHandshakes(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	conn, is := hello.Conn.(*connection)
	switch {
	case !is:
		return nil, nil
	case slices.Contains(hello.SupportedProtos, api.ProtocolHost):
		return nil, l.admitHost(conn)
	case slices.Contains(hello.SupportedProtos, api.ProtocolRaft):
		return nil, l.raftHandshakes.take(hello.Context(), conn)
	}
	return nil, l.handshakes.take(hello.Context(), conn)
}

// admitHost waits until the host queue lets a host's TLS handshake proceed.
func (l *Listener) admitHost(conn *connection) error {
	if (!l.hosts.tryAdmit() && !l.waitInQueue(conn)) || hungUp(conn.Conn) {
		l.hostsShed.Add(1)
		// Close the connection without a TLS alert. waitInQueue may already have sent the first byte of a handshake
		// record, and an alert cannot follow that.
		conn.Close()
		return errTooManyHandshakes
	}
	conn.admittedBy = l.hosts
	return nil
}

// waitInQueue queues a host for its TLS handshake, and reports whether its turn came in time. Before waiting, it sends
// the first byte of the server's TLS response, which is always the same. That shows the host that the broker is busy,
// not frozen.
func (l *Listener) waitInQueue(conn *connection) bool {
	conn.timeout.Stop()
	defer conn.timeout.Reset(handshakeTimeout)
	if conn.sendAhead(recordTypeHandshake) != nil || conn.SetReadDeadline(time.Now().Add(api.HostPatience)) != nil {
		return false
	}
	// Wait by blocking in Read, so that we notice at once if the host hangs up. The host sends nothing at this stage.
	// When its turn comes, the callback interrupts the Read by moving the deadline to now.
	leave := l.hosts.join(conn.network(), func() { _ = conn.SetReadDeadline(time.Now()) })
	n, _ := conn.Read(make([]byte, 1))
	return leave() && n == 0 && conn.SetReadDeadline(time.Time{}) == nil
}

// handshakeSlots limits how many TLS handshakes do their expensive cryptography at once.
type handshakeSlots struct {
	slots chan struct{}
	shed  atomic.Uint64
}

func newHandshakeSlots() *handshakeSlots {
	return &handshakeSlots{slots: make(chan struct{}, handshakesAtOnce)}
}

// take waits for a free handshake slot and gives it to conn. The connection releases the slot in its next Read, when
// the expensive part of the handshake is over.
func (h *handshakeSlots) take(ctx context.Context, conn *connection) error {
	select {
	case h.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(handshakeSlotWait):
		h.shed.Add(1)
		return errTooManyHandshakes
	}
	conn.releaseSlot = sync.OnceFunc(func() { <-h.slots })
	if hungUp(conn.Conn) { // the client gave up while waiting, and has probably reconnected
		return errors.New("the client closed the connection")
	}
	return nil
}

// hungUp reports whether the client has closed the connection, without blocking or consuming data. It only works while
// the client has nothing to send, because unread data would hide the close.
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
		gone = (n == 0 && err == nil) || errors.Is(err, unix.ECONNRESET)
	})
	return gone || err != nil
}
