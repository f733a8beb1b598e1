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
	handshakesAtOnce  = 64                     // handshakes that may compute their signature concurrently
	handshakeSlotWait = 500 * time.Millisecond // a caller that waited longer has probably given up or dialled again

	recordTypeHandshake = 22 // the first byte of a server's answer (RFC 8446, 5.1)
)

var errTooManyHandshakes = errors.New("too many TLS handshakes are in progress")

// limitHandshakes runs after the ClientHello and before the expensive part of the handshake. Under overload it serves
// some clients in time and refuses the rest, because if all shared the CPU, all would time out and reconnect. Hosts,
// Raft and other clients have separate queues, which a client selects by ALPN without authentication.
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
		conn.Close() // a TLS alert cannot be sent once sendAhead has begun a handshake record
		return errTooManyHandshakes
	}
	conn.admittedBy = l.hosts
	return nil
}

// waitInQueue reports whether a host was admitted in time. The first byte of the answer is sent ahead, so that the host
// can tell a busy broker from a frozen one.
func (l *Listener) waitInQueue(conn *connection) bool {
	conn.timeout.Stop()
	defer conn.timeout.Reset(handshakeTimeout)
	if conn.sendAhead(recordTypeHandshake) != nil || conn.SetReadDeadline(time.Now().Add(api.HostPatience)) != nil {
		return false
	}
	// The host has nothing to send now. Waiting in a read frees its connection as soon as it hangs up.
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

// take waits for a slot, which the connection releases at its next read.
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
		gone = (n == 0 && err == nil) || errors.Is(err, unix.ECONNRESET)
	})
	return gone || err != nil
}
