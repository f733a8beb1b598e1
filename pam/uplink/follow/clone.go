package follow

import (
	"context"
	"time"

	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

const (
	copyStreams   = 3                // streams that another machine must open before this one counts as a clone
	reconnectTime = 10 * time.Second // how long a running machine may take to reopen its stream
	rebootTime    = 15 * time.Minute // how long the original may be gone before its clone takes over
)

// rival tracks another running machine that has this host's identity.
type rival struct {
	isGone  bool          // there is no such machine, or it has been silent for long enough
	streams int           // how many times ClaimIdentity found its stream open
	seenAt  time.Duration // boottime at which its stream was last found open
}

// waitUntilUnique returns when no other running machine has this identity. It asks the brokers before this agent's
// first stream, so the machine that ran first stays the host.
func (f *Follower) waitUntilUnique(ctx context.Context, client *link.Client) error {
	for r := &f.rival; !r.isGone; {
		inUse, err := client.ClaimIdentity(ctx)
		if err != nil {
			return err
		}
		if inUse {
			r.streams = r.streams + 1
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
