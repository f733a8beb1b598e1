package agent

import (
	"context"
	"errors"
	"time"

	"pim-ssh/broker/lib/inflight"
)

// The agent answers only a limited number of queries at once. Any user can tie up one of those slots, by running sudo
// and suspending it once it has connected. So unprivileged accounts share a separate pool of accountsAtOnce slots, and
// cannot block sshd or root. A single account may use at most perAccount of them.
const (
	accountsAtOnce = 64
	perAccount     = 16
)

var errCrowded = errors.New("too many sudo processes are waiting for pim-hostd")

// moveToShare makes a connection count towards the concurrency limit for unprivileged users, instead of the limit for
// sshd and root. It releases the connection's current slot, and waits for a slot that this uid may use. It gives up
// when the PAM module would time out, or when ctx ends.
func (c *Conn) moveToShare(ctx context.Context, uid uint32) error {
	c.release()
	var limit <-chan time.Time // the timer is created only when needed, because it wakes another thread
	wait := func(slots chan<- struct{}) error {
		select {
		case slots <- struct{}{}:
			return nil
		default:
		}
		if limit == nil {
			limit = c.listener.clock.After(moduleWait)
		}
		select {
		case slots <- struct{}{}:
			return nil
		case <-limit:
		case <-ctx.Done():
		}
		return errCrowded
	}

	release, err := c.listener.shares.Take([]inflight.Share[uint32]{{Key: uid, Limit: perAccount}}, wait)
	c.release = release
	return err
}
