package follow

import (
	"context"
	"time"

	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

const (
	// This machine counts as a clone once another machine with its identity has opened this many streams.
	copyStreams   = 3
	reconnectTime = 10 * time.Second // how long a running machine may take to reopen its stream
	rebootTime    = 15 * time.Minute // how long the original must be offline before its clone may use the host's identity
)

// rival tracks another running machine that has this host's identity.
type rival struct {
	isGone  bool          // this machine may use the identity: there is no rival, or the rival has been silent for long enough
	streams int           // how many times the brokers have said that the other machine is connected
	seenAt  time.Duration // boottime at which the other machine's stream was last found open
}

// waitUntilUnique blocks while the brokers say that another machine, such as the original of a cloned VM, is connected
// with this host's identity. It then keeps waiting in case that machine comes back: for reconnectTime, or for
// rebootTime once this machine counts as a clone.
//
// The check is made only before an agent's first stream. So the machine that was already connected keeps working, and
// the newcomer waits.
func (f *Follower) waitUntilUnique(ctx context.Context, client *link.Client) error {
	for r := &f.rival; !r.isGone; {
		inUse, err := client.ClaimIdentity(ctx)
		if err != nil {
			return err
		}
		if inUse {
			r.streams++
			r.seenAt = f.clock.Boot()
		}

		pause := time.Second
		patience := reconnectTime
		if r.streams >= copyStreams {
			pause = time.Minute
			patience = rebootTime
			f.log.Error("granting has stopped on this host", "why", ledger.ErrCopy, "hint", "if this is the "+
				"original, stop the other machine and restart pim-hostd; otherwise "+storage.ReplaceHint)
			f.ledger.SetCopied(true)
			f.ledger.RevokeAll("this machine is a clone of another host, so it would not receive revocations")
		}

		r.isGone = r.streams == 0 || f.clock.Boot()-r.seenAt >= patience
		if r.isGone {
			f.ledger.SetCopied(false)
			break
		}
		f.clock.Sleep(ctx, pause)
	}
	return nil
}
