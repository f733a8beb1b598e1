package agent

import (
	"context"
	"errors"
	"time"

	"pim-ssh/broker/inflight"
)

// Any account can make setuid sudo connect and then stop it. So the questions of accounts have slots of their own,
// apart from those of sshd and root, and one account gets a quarter of them.
const (
	accountsAtOnce = 64
	perAccount     = 16
)

var errCrowded = errors.New("too many sudo processes are waiting for pim-hostd")

// moveToShare gives up the connection's slot among those that the listener answers at once, and waits for one of an
// account's, for as long as the PAM module waits or until ctx ends.
func (c *Conn) moveToShare(ctx context.Context, uid uint32) error {
	c.release()
	var limit <-chan time.Time // made only when needed: a timer wakes another thread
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
