package agent

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// Listener accepts connections on a Unix socket and answers each in a goroutine of its own.
type Listener struct {
	MaxAtOnce int // connections that are answered at a time; more wait in the kernel

	sessions sync.WaitGroup // what continues after an answer; Serve waits for it
	log      *slog.Logger
	socket   *net.UnixListener
	clock    clock.Clock
	shares   shares
}

const (
	// maxAtOnce is how many questions PAM's and the helper's sockets answer at a time.
	maxAtOnce = 64
	// retryPause is the time between two tries while the machine is out of descriptors or memory.
	retryPause = 100 * time.Millisecond
)

// NewListener takes ownership of a socket: Serve closes it.
func NewListener(l *net.UnixListener, c clock.Clock, log *slog.Logger) *Listener {
	l.SetUnlinkOnClose(false)
	return &Listener{MaxAtOnce: maxAtOnce, log: log, socket: l, clock: c,
		shares: shares{all: make(chan struct{}, accountsAtOnce), by: map[uint32]*share{}}}
}

// Serve answers every connection until ctx ends, and returns after the last answer. Connections that were not
// accepted wait in the kernel for the next agent.
func (l *Listener) Serve(ctx context.Context, answer func(*Conn)) error {
	stop := context.AfterFunc(ctx, func() { _ = l.socket.Close() })
	defer stop()
	var answering sync.WaitGroup
	slots := make(chan struct{}, l.MaxAtOnce)
	for ctx.Err() == nil {
		slots <- struct{}{}
		conn := l.accept(ctx)
		if conn == nil {
			break
		}
		conn.listener, conn.release = l, func() { <-slots }
		answering.Go(func() {
			answer(conn)
			conn.Close()
			conn.release()
		})
	}
	answering.Wait()
	l.sessions.Wait()
	if err := l.socket.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// accept returns the next connection; nil when ctx has ended. It tries again after errors, because a shortage of
// descriptors or memory passes.
func (l *Listener) accept(ctx context.Context) *Conn {
	for logged := false; ; {
		socket, err := l.socket.AcceptUnix()
		if err == nil {
			conn, err := newConn(socket)
			if err == nil {
				return conn
			}
			_ = socket.Close() // its descriptor is unusable
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		if !logged {
			l.log.Error("cannot accept a connection; trying again", "error", err)
			logged = true
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.clock.After(retryPause):
		}
	}
}

// exchangeTime is how long one question and its answer may take, unless the caller of Serve sets another deadline.
const exchangeTime = 700 * time.Millisecond

// Conn is an accepted connection, for one question and its answer.
type Conn struct {
	*net.UnixConn
	FD       int // for system calls that package net does not offer
	detached bool
	listener *Listener
	release  func() // gives up its slot among those that are answered at once
}

func newConn(socket *net.UnixConn) (*Conn, error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	c := &Conn{UnixConn: socket}
	return c, errors.Join(raw.Control(func(fd uintptr) { c.FD = int(fd) }), c.SetDeadline(time.Now().Add(exchangeTime)))
}

// detach returns the connection without a deadline, and makes Close of c leave it open. The caller has to close the
// returned one.
func (c *Conn) detach() *Conn {
	kept := *c
	c.detached = true
	_ = kept.SetDeadline(time.Time{}) // fails only for a closed connection, and the next read reports that
	return &kept
}

// isClosed reports whether the other end has closed the connection. Everything that it wrote can be read by then.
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

// peer identifies the caller. That takes a descriptor, so it waits out a shortage for as long as the caller waits.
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

// Any account can make setuid sudo connect and then stop it. So the questions of accounts have slots of their own,
// apart from those of sshd and root, and one account gets a quarter of them.
const (
	accountsAtOnce = 64
	perAccount     = 16
)

var errCrowded = errors.New("too many sudo processes are waiting for pim-hostd")

// shares are the slots of accounts.
type shares struct {
	all chan struct{}

	mu sync.Mutex // guards by
	by map[uint32]*share
}

type share struct {
	slots   chan struct{}
	callers int // that have a slot or wait for one
}

// moveToShare gives up the connection's slot among those that the listener answers at once, and waits for one of an
// account's, for as long as the PAM module waits or until ctx ends.
func (c *Conn) moveToShare(ctx context.Context, uid uint32) error {
	c.release()
	s := &c.listener.shares
	own := s.join(uid)
	c.release = func() { s.leave(uid) }
	var limit <-chan time.Time // made only when needed: a timer wakes another thread
	for _, slots := range []chan struct{}{own, s.all} {
		select {
		case slots <- struct{}{}:
		default:
			if limit == nil {
				limit = c.listener.clock.After(moduleWait)
			}
			select {
			case slots <- struct{}{}:
			case <-limit:
				return errCrowded
			case <-ctx.Done():
				return errCrowded
			}
		}
		before := c.release
		c.release = func() { <-slots; before() }
	}
	return nil
}

func (s *shares) join(uid uint32) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[uid] == nil {
		s.by[uid] = &share{slots: make(chan struct{}, perAccount)}
	}
	s.by[uid].callers++
	return s.by[uid].slots
}

func (s *shares) leave(uid uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[uid].callers--; s.by[uid].callers == 0 {
		delete(s.by, uid)
	}
}
