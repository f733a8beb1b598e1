package agent

import (
	"context"
	"errors"
	"sync"
	"time"
)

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
