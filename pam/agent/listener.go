package agent

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"pim-ssh/pam/clock"
)

// Listener accepts connections on a Unix socket and answers each in a goroutine of its own.
type Listener struct {
	MaxAtOnce int            // connections that are answered at a time; more wait in the kernel
	Sessions  sync.WaitGroup // what continues after an answer; Serve waits for it
	Log       *slog.Logger

	socket *net.UnixListener
	clock  clock.Clock
	shares shares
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
	return &Listener{MaxAtOnce: maxAtOnce, Log: log, socket: l, clock: c,
		shares: shares{all: make(chan struct{}, accountsAtOnce), by: map[uint32]*share{}}}
}

// Serve answers every connection until ctx ends, and returns after the last answer. Connections that were not
// accepted wait in the kernel for the next agent.
func (l *Listener) Serve(ctx context.Context, answer func(*Conn)) error {
	stop := context.AfterFunc(ctx, func() { _ = l.socket.Close() })
	defer stop()
	var answering sync.WaitGroup
	room := make(chan struct{}, l.MaxAtOnce)
	for ctx.Err() == nil {
		room <- struct{}{}
		conn := l.accept(ctx)
		if conn == nil {
			break
		}
		conn.listener, conn.release = l, func() { <-room }
		answering.Go(func() {
			answer(conn)
			conn.Close()
			conn.release()
		})
	}
	answering.Wait()
	l.Sessions.Wait()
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
			l.Log.Error("no connection accepted, trying again", "error", err)
			logged = true
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.clock.After(retryPause):
		}
	}
}
