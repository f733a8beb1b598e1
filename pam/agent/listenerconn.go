package agent

import (
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Timeout is how long one question and its answer may take: the C side gives up after 0.8 s.
const Timeout = 700 * time.Millisecond

// Conn is an accepted connection, for one question and its answer.
type Conn struct {
	*net.UnixConn
	FD       int // for system calls that package net does not offer
	deadline time.Time
	detached bool
	listener *Listener
	release  func() // gives up its place among those that are answered at once
}

func newConn(socket *net.UnixConn) (*Conn, error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	c := &Conn{UnixConn: socket, deadline: time.Now().Add(Timeout)}
	return c, errors.Join(raw.Control(func(fd uintptr) { c.FD = int(fd) }), c.SetDeadline(c.deadline))
}

// Extend gives the question more time.
func (c *Conn) Extend(by time.Duration) error {
	c.deadline = c.deadline.Add(by)
	return c.SetDeadline(c.deadline)
}

// Deadline is when the time for the question and its answer is over.
func (c *Conn) Deadline() time.Time { return c.deadline }

// Detach returns the connection without a deadline, and makes Close of c leave it open. The caller has to close the
// returned one.
func (c *Conn) Detach() *Conn {
	kept := *c
	c.detached = true
	_ = kept.SetDeadline(time.Time{}) // fails only for a closed connection, and the next read reports that
	return &kept
}

// IsClosed reports whether the other end has closed the connection. Everything that it wrote can be read by then.
func (c *Conn) IsClosed() bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(c.FD), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n == 1
}

// Close closes the connection, unless Detach was called.
func (c *Conn) Close() error {
	if c.detached {
		return nil
	}
	return c.UnixConn.Close()
}
