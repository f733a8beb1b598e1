package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/inflight"
	"pim-ssh/pam/clock"
)

// Listener accepts connections on a Unix socket and answers each in a goroutine of its own.
type Listener struct {
	MaxAtOnce int // connections that are answered at a time; more wait in the kernel

	sessions sync.WaitGroup // goroutines that keep working on a session after its query was answered; Serve waits for them
	log      *slog.Logger
	socket   *net.UnixListener
	clock    clock.Clock
	shares   inflight.Queue[uint32] // limits how many queries each unprivileged uid may have in progress
}

const (
	// maxAtOnce is how many queries the PAM socket and the pim-principals socket each answer concurrently.
	maxAtOnce = 64
	// retryPause is the time between two tries while the machine is out of descriptors or memory.
	retryPause = 100 * time.Millisecond
)

// NewListener takes ownership of a socket: Serve closes it.
func NewListener(l *net.UnixListener, c clock.Clock, log *slog.Logger) *Listener {
	l.SetUnlinkOnClose(false)
	return &Listener{MaxAtOnce: maxAtOnce, log: log, socket: l, clock: c,
		shares: inflight.Queue[uint32]{All: make(chan struct{}, accountsAtOnce)}}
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
		conn.listener = l
		conn.release = func() { <-slots }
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

// accept returns the next connection, or nil once ctx has ended. It retries after errors, because a shortage of
// descriptors or memory is temporary.
func (l *Listener) accept(ctx context.Context) *Conn {
	for logged := false; ; {
		socket, err := l.socket.AcceptUnix()
		if err == nil {
			conn, err := newConn(socket)
			if err == nil {
				return conn
			}
			_ = socket.Close() // the socket's file descriptor is unusable
			continue
		}

		if ctx.Err() != nil {
			return nil
		}
		if !logged {
			l.log.Error("cannot accept a connection; trying again", "error", err)
			logged = true
		}
		if !l.clock.Sleep(ctx, retryPause) {
			return nil
		}
	}
}

// ListenOwn creates the PAM and principals sockets without systemd. Both start out accessible only to root, and the
// principals socket is then opened to helperGroup.
func ListenOwn(pamPath, principalsPath string, helperGroup int) (Sockets, error) {
	pam, err := Listen(pamPath, -1, 0o600)
	if err != nil {
		return Sockets{}, err
	}
	principals, err := Listen(principalsPath, helperGroup, 0o660)
	if err != nil {
		return Sockets{}, errors.Join(err, pam.Close())
	}
	return Sockets{PAM: pam, Principals: principals}, nil
}

// Listen creates a Unix socket with the given group and mode. A group of -1 leaves the group unchanged.
func Listen(path string, group int, mode os.FileMode) (*net.UnixListener, error) {
	if err := atomicfile.RemoveNoSync(path); err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	if err := errors.Join(os.Chmod(path, 0o600), os.Chown(path, -1, group), os.Chmod(path, mode)); err != nil {
		return nil, errors.Join(fmt.Errorf("socket: %w", err), l.Close())
	}
	return l, nil
}
