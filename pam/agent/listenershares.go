package agent

import (
	"errors"
	"sync"
	"time"
)

// Any account can make setuid sudo connect and then stop it. So the questions of accounts have places of their own,
// apart from those of sshd and root, and one account gets a quarter of them.
const (
	accountsAtOnce = 64
	perAccount     = 16
	// shareWait is how long a question waits for its place: by then the PAM module has given up.
	shareWait = 1600 * time.Millisecond
)

// shares are the places of accounts.
type shares struct {
	all chan struct{}

	mu sync.Mutex
	by map[uint32]*share
}

type share struct {
	places  chan struct{}
	callers int // that have a place or wait for one
}

// MoveToShare gives up the connection's place among those that the listener answers at once, and waits for one of an
// account's. The time for the question begins again if it had to wait.
func (c *Conn) MoveToShare(uid uint32) error {
	c.release()
	s := &c.listener.shares
	own := s.join(uid)
	c.release = func() { s.leave(uid) }
	var limit <-chan time.Time // made only when needed: a timer wakes another thread
	for _, places := range []chan struct{}{own, s.all} {
		select {
		case places <- struct{}{}:
		default:
			if limit == nil {
				limit = c.listener.clock.After(shareWait)
			}
			select {
			case places <- struct{}{}:
			case <-limit:
				return errors.New("too many questions of accounts at once")
			}
		}
		before := c.release
		c.release = func() { <-places; before() }
	}
	if limit == nil {
		return nil
	}
	return c.Extend(Timeout - time.Until(c.deadline))
}

func (s *shares) join(uid uint32) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[uid] == nil {
		s.by[uid] = &share{places: make(chan struct{}, perAccount)}
	}
	s.by[uid].callers++
	return s.by[uid].places
}

func (s *shares) leave(uid uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[uid].callers--; s.by[uid].callers == 0 {
		delete(s.by, uid)
	}
}
