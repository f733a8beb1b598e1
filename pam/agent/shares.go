package agent

import (
	"context"
	"errors"
	"time"

	"pim-ssh/broker/inflight"
)

// Any account can make setuid sudo connect and then suspend it, which occupies a slot. So unprivileged accounts have a
// pool of slots separate from that of sshd and root, and one account can use only a quarter of it.
const (
	accountsAtOnce = 64
	perAccount     = 16
)

var errCrowded = errors.New("too many sudo processes are waiting for pim-hostd")

// moveToShare moves an unprivileged user's connection out of the concurrency limit that sshd and root use. It frees the
// connection's slot there, and waits for one of the slots that this uid may use. It gives up when the PAM module would
// time out, or when ctx ends.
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
