package agent

import (
	"context"
	"errors"
	"fmt"
	"io"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// This file only tracks when sessions begin and close, for reports and recordings. It never allows a session, moves one
// between units, or changes which grants it belongs to.

// watchSession reads from the connection that started a session. A message says that the session has begun, and EOF
// means that the last process holding the other end has exited. Nothing that it reads can start, move or prolong a
// session.
func (a *Agent) watchSession(ctx context.Context, line io.ReadCloser, s system.Session) {
	defer a.sessions.markDisconnected(s.N)
	stop := context.AfterFunc(ctx, func() { _ = line.Close() })
	defer stop()
	defer line.Close()

	q, err := wire.ReadQuestion(line)
	if begun, isBegun := q.(*wire.Begun); isBegun {
		a.sessionBegan(s, begun)
	}

	more, _ := io.Copy(io.Discard, line)
	if ctx.Err() != nil {
		return // the agent is stopping; the next agent will notice when the session's processes have exited
	}
	if _, isBegun := q.(*wire.Begun); more > 0 || (!isBegun && !errors.Is(err, io.EOF)) {
		a.log.Warn("unexpected message from a session", "session", s.Name(), "grant", s.Stem.Grant(), "question",
			fmt.Sprintf("%T", q), "more", more, "error", err)
	}
	a.closeSession(s.N)
}

// sessionBegan marks a sudo session as running, when the PAM module says that the command is starting. The session
// itself was already created in PAM's account phase. So in open_session the module only sends this one-way message,
// instead of a second query.
func (a *Agent) sessionBegan(s system.Session, q *wire.Begun) {
	account, err := statement.ParseAccount(q.User)
	if err == nil {
		s, err = a.sessions.markRunning(s.N, account, a.clock.Now())
	}
	if err != nil {
		a.log.Warn("ignored a session start message from sudo", "session", s.Name(), "grant", s.Stem.Grant(),
			"account", q.User, "why", err)
		return
	}
	a.observer.SessionOpened(s)
	if err := a.sessions.save(s.N); err != nil {
		a.logUnsavedSession(s, err)
	}
}

// sessionClosedBy notes that PAM closed the session which this process opened.
func (a *Agent) sessionClosedBy(p *system.Peer) {
	process, err := p.Process()
	if err != nil {
		return // the process has exited, which the loop will notice
	}
	if s, found := a.sessions.ofProcess(process); found {
		a.closeSession(s.N)
	}
}

// closeSession reports a session's end, once. The session stays registered while it has processes, because those left
// by `sudo -b` must still end with the session's grants.
func (a *Agent) closeSession(n uint64) {
	if s, unreported := a.sessions.markClosed(n); unreported {
		a.observer.SessionClosed(s)
	}
}

func (a *Agent) logUnsavedSession(s system.Session, err error) {
	a.log.Error("cannot save a session; a restart of pim-hostd may end it", "session", s.Name(), "error", err)
}

// markRunning notes that a pending session runs a command, and as which account. The caller calls save afterwards.
func (r *registry) markRunning(n uint64, account statement.Account, at statement.Time) (system.Session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.all[n]
	if !known || !s.IsPending() {
		return system.Session{N: n}, errors.New("the session is not waiting to start")
	}
	s.Account = account
	s.Opened = at
	r.all[n] = s
	return s, nil
}

// markClosed records that PAM has closed a session, although its processes may still run. It returns true if the caller
// must report the session's end. It returns false if the session is unknown, was already closed, or never ran a
// command.
func (r *registry) markClosed(n uint64) (system.Session, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.all[n]
	if !known || s.Closed || s.IsPending() {
		return system.Session{}, false
	}
	s.Closed = true
	r.all[n] = s
	return s, true
}

// markDisconnected notes that the connection that started a session is closed.
func (r *registry) markDisconnected(n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, known := r.all[n]; known && s.Connected {
		s.Connected = false
		r.all[n] = s
		r.connections--
	}
}

// connectionCount returns how many sessions are keeping a connection to the agent open.
func (r *registry) connectionCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.connections
}

// ofProcess returns the session that a process started.
func (r *registry) ofProcess(p system.Process) (system.Session, bool) {
	found := r.filter(func(s system.Session) bool { return s.Process == p })
	if len(found) == 0 {
		return system.Session{}, false
	}
	return found[len(found)-1], true
}
