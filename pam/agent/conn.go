package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// exchangeTime is the default timeout for reading one query and writing its answer. The handler that is passed to Serve
// may set a different deadline.
const exchangeTime = 700 * time.Millisecond

// Conn is an accepted connection, for one question and its answer.
type Conn struct {
	*net.UnixConn
	FD       int // for system calls that package net does not offer
	detached bool
	listener *Listener
	release  func() // frees the connection's concurrency slot
}

func newConn(socket *net.UnixConn) (*Conn, error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	c := &Conn{UnixConn: socket}
	err = raw.Control(func(fd uintptr) { c.FD = int(fd) })
	deadline := time.Now().Add(exchangeTime)
	return c, errors.Join(err, c.SetDeadline(deadline))
}

// detach returns a copy of the connection that has no deadline and stays open after c.Close. The caller must close the
// copy.
func (c *Conn) detach() *Conn {
	kept := *c
	c.detached = true
	_ = kept.SetDeadline(time.Time{}) // fails only for a closed connection, and the next read reports that
	return &kept
}

// isClosed reports whether the client has closed the connection. If so, all data that the client sent has already
// arrived and can be read.
func (c *Conn) isClosed() bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(c.FD), Events: unix.POLLRDHUP}}, 0)
	return err == nil && n == 1
}

// isAbandoned reports whether the other end can no longer read an answer.
func (c *Conn) isAbandoned() bool {
	fds := []unix.PollFd{{Fd: int32(c.FD)}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&unix.POLLHUP != 0
}

// peer identifies the process at the other end of the connection. That takes a new file descriptor, so if none is
// available, peer retries until the client disconnects or ctx ends.
func (c *Conn) peer(ctx context.Context) (*system.Peer, error) {
	for {
		p, err := system.SocketPeer(c.FD)
		isShort := storage.IsShortage(err)
		if !isShort || c.isAbandoned() {
			return p, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-c.listener.clock.After(retryPause):
		}
	}
}

// Close closes the connection, unless detach was called.
func (c *Conn) Close() error {
	if c.detached {
		return nil
	}
	return c.UnixConn.Close()
}

// errLate means that a query failed only because the client disconnected, or was too slow to send it.
var errLate = errors.New("the caller timed out or was interrupted")

// readQuestion reads one query, with the same timeout that the PAM module uses for the answer. If ctx ends meanwhile,
// the client gets only a short time (exchangeTime) to finish.
func readQuestion(ctx context.Context, conn *Conn) (wire.Question, error) {
	if err := conn.SetDeadline(time.Now().Add(moduleWait)); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now().Add(exchangeTime)) })
	defer stop()
	return wire.ReadQuestion(conn)
}

// markIfLate wraps err in errLate if it is a timeout or means that the client has disconnected. It returns other errors
// unchanged.
func markIfLate(err error) error {
	for _, late := range []error{os.ErrDeadlineExceeded, io.EOF, unix.EPIPE, unix.ECONNRESET} {
		if errors.Is(err, late) {
			return fmt.Errorf("%w: %w", errLate, err)
		}
	}
	return err
}
