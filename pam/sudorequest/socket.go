package sudorequest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"pim-ssh/broker/lib/inflight"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// Any account may connect to the socket for pim-ssh sudo, so these limits protect the agent from a flood. They cap the
// number of concurrent connections, in total and per account. After a connection is answered, its slot stays occupied
// for requestPause, which limits the rate too.
//
// As a result, a flood does not delay sudo or sshd at all, and delays other users of this socket by less than a second.
const (
	maxRequests       = 16
	maxRequestsPerUID = 2
	requestPause      = 20 * time.Millisecond
)

// Listen creates the socket for pim-ssh sudo. It does not use systemd's socket activation, so that the user gets an
// error at once if no agent is running.
func Listen(path string) (*net.UnixListener, error) { return agent.Listen(path, -1, 0o666) }

// Serve answers queries on a socket from Listen until ctx ends, and then removes the socket. Failed queries are logged
// only at debug level, because anybody can cause them.
func (s *Server) Serve(ctx context.Context, l *net.UnixListener) {
	path := l.Addr().String()
	defer os.Remove(path) // so that a connection fails at once
	d := agent.NewListener(l, s.c.Clock, s.c.Log.With("socket", path))
	d.MaxAtOnce = maxRequests
	var active inflight.Counter[uint32] // by uid

	err := d.Serve(ctx, func(t *agent.Conn) {
		if err := s.answerRequest(ctx, t, &active); err != nil {
			s.c.Log.Debug("cannot answer pim-ssh sudo", "error", err)
		}
		t.Close()
		s.c.Clock.Sleep(ctx, requestPause)
	})
	if err != nil {
		s.c.Log.Error("the socket for pim-ssh sudo failed; restart pim-hostd", "error", err)
	}
}

func (s *Server) answerRequest(ctx context.Context, t *agent.Conn, active *inflight.Counter[uint32]) error {
	p, err := system.SocketPeer(t.FD)
	if err != nil {
		return fmt.Errorf("peer: %w", err)
	}
	defer p.Close()

	release, ok := active.Take(p.RealUID, inflight.Limits{Total: maxRequests, PerKey: maxRequestsPerUID})
	if !ok {
		return fmt.Errorf("uid %d has too many connections", p.RealUID)
	}
	defer release()

	q, err := wire.ReadQuestion(t)
	if err != nil {
		return fmt.Errorf("pid %d: %w", p.PID, err)
	}
	var answer wire.Answer
	switch q := q.(type) {
	case *wire.Ask:
		answer = s.answer(q, p)
	case *wire.Take:
		answer, input := s.answerTake(p)
		return errors.Join(wire.WriteTaken(t, answer, input), t.CloseWrite())
	case *wire.Exited:
		answer = s.answerExited(ctx, q, p)
	default:
		err = fmt.Errorf("unexpected query %T", q)
	}
	return errors.Join(err, wire.WriteAnswer(t, answer), t.CloseWrite())
}
