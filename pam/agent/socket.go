package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// Sockets are the agent's listening sockets. On the PAM socket, root asks about accounts and sessions. On the
// Principals socket, pim-principals asks about certificates. Each socket refuses the other's queries.
type Sockets struct {
	PAM        *net.UnixListener
	Principals *net.UnixListener
	Status     func() string // the text of the answer when root asks for the status; may be nil
}

// moduleWait is how long the PAM module and pim-principals wait for an answer at most: PIM_WAIT_MS in client.h.
const moduleWait = 15 * time.Second

// quietTime is how long the agent pauses after it has allowed a sudo run, before it saves the session and reads from
// the connection again. Doing that work at once would compete with sudo and slow it down.
//
// If the agent is killed during the pause, the session is never saved, so the next agent kills it.
const quietTime = 25 * time.Millisecond

// serve answers queries on both sockets until ctx ends. It then closes the sockets, and returns once the queries in
// progress have been answered.
func (a *Agent) serve(ctx context.Context, s Sockets) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	var group sync.WaitGroup
	errs := make([]error, 2)
	group.Go(func() {
		errs[0] = a.serveSocket(ctx, s.PAM, a.mayAskPAM)
		stop()
	})
	group.Go(func() {
		errs[1] = a.serveSocket(ctx, s.Principals, a.mayAskPrincipals)
		stop()
	})

	group.Wait()
	return errors.Join(errs...)
}

// serveSocket answers connections until ctx ends. The may callback decides which callers can send which queries.
func (a *Agent) serveSocket(ctx context.Context, l *net.UnixListener, may func(wire.Question, *system.Peer) error) error {
	name := l.Addr().String()
	listener := NewListener(l, a.clock, a.log.With("socket", name))
	return listener.Serve(ctx, a.handler(ctx, listener, may))
}

// handler returns the function that serves one connection. If a new session keeps the connection open after the answer,
// a separate goroutine takes the connection over.
func (a *Agent) handler(ctx context.Context, listener *Listener,
	may func(wire.Question, *system.Peer) error) func(*Conn) {
	return func(conn *Conn) {
		v, err := a.answerQuestion(ctx, conn, may)
		switch {
		case errors.Is(err, errLate):
			listener.log.Warn("a login or sudo run ended before pim-hostd answered; if this repeats, check the host's load and memory",
				"error", err)
		case errors.Is(err, errCrowded):
			listener.log.Warn("refused a sudo run", "error", err)
		case err != nil:
			listener.log.Warn("refused a malformed or unauthorised query", "error", err)
		}

		if !v.started.Connected {
			return
		}
		kept := conn.detach()
		listener.sessions.Go(func() {
			// Skip the pause if the sudo run is recorded. sudo waits for the recording to start, which happens only
			// after watchSession has read sudo's next message.
			if recorderOf(v.started) == "" {
				select {
				case <-ctx.Done():
				case <-a.clock.After(quietTime):
				}
			}

			hasEnded := kept.isClosed()
			if !hasEnded {
				v.afterAnswer()
			}
			a.watchSession(ctx, kept, v.started)
			// If sudo had already exited, afterAnswer runs only now, after watchSession has marked the session as
			// closed. That way it can skip saving the session to disk, unless processes are left.
			if hasEnded {
				v.afterAnswer()
			}
		})
	}
}

// answerQuestion reads one query from the connection and sends one answer. Failing without an answer is safe, because
// the client then refuses access.
//
// It normally runs the verdict's afterAnswer function too. But if a new session keeps this connection open, the caller
// must run that function.
func (a *Agent) answerQuestion(ctx context.Context, conn *Conn,
	may func(wire.Question, *system.Peer) error) (verdict, error) {
	p, err := conn.peer(ctx)
	if err != nil && conn.isAbandoned() {
		// At a logout, sshd sends Close and exits without waiting. The loop notices that exit, so nothing is lost.
		q, _ := wire.ReadQuestion(conn)
		if _, isClose := q.(*wire.Close); isClose {
			return verdict{}, nil
		}
		return verdict{}, fmt.Errorf("%w: %w", errLate, err)
	}
	if err != nil {
		return verdict{}, fmt.Errorf("peer: %w", err)
	}
	defer p.Close()

	isOrdinaryUser := p.RealUID != 0 && p.RealUID != a.config.Helper
	if isOrdinaryUser {
		if err := conn.moveToShare(ctx, p.RealUID); err != nil {
			return verdict{}, fmt.Errorf("uid %d: %w", p.RealUID, err)
		}
	}

	q, err := readQuestion(ctx, conn)
	if err != nil {
		return verdict{}, fmt.Errorf("pid %d: %w", p.PID, markIfLate(err))
	}
	if err := may(q, p); err != nil {
		return verdict{}, errors.Join(err, wire.WriteAnswer(conn, wire.Answer{}))
	}

	if _, isClose := q.(*wire.Close); isClose {
		a.sessionClosedBy(p)
		// Normally the PAM module disconnects without waiting for an answer. If sudo's command left processes running,
		// the module waits for a warning about them, which it shows to the user.
		if !conn.isAbandoned() {
			_ = wire.WriteAnswer(conn, wire.Answer{Text: a.noticeAfterSudo(ctx, p)})
		}
		return verdict{}, nil
	}
	if conn.isAbandoned() { // the PAM module has stopped waiting, so do not move the process or report anything
		return verdict{}, fmt.Errorf("pid %d: %w", p.PID, errLate)
	}

	ctx = context.WithValue(ctx, waitsKey{}, func() waits { return a.waitsFor(q) })
	answer, v := a.answer(ctx, q, p)
	writeErr := wire.WriteAnswer(conn, answer)
	closeErr := conn.CloseWrite() // the client reads until EOF
	err = markIfLate(errors.Join(writeErr, closeErr))
	if v.afterAnswer != nil && !v.started.Connected {
		v.afterAnswer()
	}
	return v, err
}

// mayAskPAM checks a query on the PAM socket. The caller must be root, and the query must be of a type that this socket
// serves. The socket's file mode should already keep other users out, but we do not rely on that.
func (a *Agent) mayAskPAM(q wire.Question, p *system.Peer) error {
	if p.EffectiveUID != 0 {
		return fmt.Errorf("uid %d connected to the PAM socket, which only root may use", p.EffectiveUID)
	}
	switch q.(type) {
	case *wire.Account, *wire.Open, *wire.Close, *wire.Status:
		return nil
	default:
		return fmt.Errorf("the PAM socket does not accept queries of type %T", q)
	}
}

// mayAskPrincipals allows only queries about certificates on the principals socket. They must come from the
// pim-principals account, or from root for diagnosis.
func (a *Agent) mayAskPrincipals(q wire.Question, p *system.Peer) error {
	if p.EffectiveUID != 0 && p.EffectiveUID != a.config.Helper {
		return fmt.Errorf("uid %d may not use the principals socket", p.EffectiveUID)
	}
	if _, ok := q.(*wire.Principals); !ok {
		return errors.New("the principals socket accepts only queries from pim-principals")
	}
	return nil
}
