package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"pim-ssh/pam/system"
	"pim-ssh/pam/wire"
)

// Every account may connect to the socket of pim-ssh sudo, and to no other. So the agent answers few questions at a
// time there, keeps each place taken for a moment after the answer, and gives one account two places at most: a flood
// costs the agent little, delays neither sudo nor sshd, and delays other people by a fraction of a second.
const (
	maxRequests       = 16
	maxRequestsPerUID = 2
	requestPause      = 20 * time.Millisecond
)

// ListenAsks makes the socket at which people ask. It is never systemd's: so a connection fails at once while no agent
// runs, and whoever typed the command sees that.
func ListenAsks(path string) (*net.UnixListener, error) { return listen(path, -1, 0o666) }

// requestsByUID counts the questions of each account that are being answered.
type requestsByUID struct {
	mu    sync.Mutex
	taken map[uint32]int
}

// start gives an account one more place, if it may have one.
func (s *requestsByUID) start(uid uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken[uid] >= maxRequestsPerUID {
		return false
	}
	s.taken[uid]++
	return true
}

func (s *requestsByUID) done(uid uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken[uid]--; s.taken[uid] <= 0 {
		delete(s.taken, uid)
	}
}

// serveRequests answers the questions of pim-ssh sudo until ctx ends. Errors are logged for debugging only: anybody can
// cause them.
func (a *Agent) serveRequests(ctx context.Context, l *net.UnixListener) error {
	path := l.Addr().String()
	defer os.Remove(path) // so that a connection fails at once
	d := newListener(l, a.Clock, a.Log.With("socket", path))
	d.MaxAtOnce = maxRequests
	active := requestsByUID{taken: map[uint32]int{}}
	return d.Serve(ctx, func(t *Conn) {
		if err := a.answerRequest(t, &active); err != nil {
			a.Log.Debug("request not answered", "error", err)
		}
		t.Close()
		select {
		case <-ctx.Done():
		case <-a.Clock.After(requestPause):
		}
	})
}

func (a *Agent) answerRequest(t *Conn, active *requestsByUID) error {
	p, err := system.SocketPeer(t.FD)
	if err != nil {
		return fmt.Errorf("peer: %w", err)
	}
	defer p.Close()
	if !active.start(p.RealUID) {
		return fmt.Errorf("uid %d is being answered already", p.RealUID)
	}
	defer active.done(p.RealUID)
	q, err := wire.ReadQuestion(t)
	if err != nil {
		return fmt.Errorf("pid %d: %w", p.PID, err)
	}
	question, right := q.(*wire.Ask)
	if !right {
		return errors.Join(fmt.Errorf("%T where people ask", q), wire.WriteAnswer(t, wire.Answer{}))
	}
	return errors.Join(wire.WriteAnswer(t, a.ask(question, p)), t.CloseWrite())
}
