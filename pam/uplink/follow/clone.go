package follow

import (
	"context"
	"time"

	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

const (
	copyStreams   = 3                // that another machine must open before this one counts as its copy
	reconnectTime = 10 * time.Second // in which a running machine opens its stream again
	rebootTime    = 15 * time.Minute // for which the original may be gone before its copy takes its place
)

// rival is what is known of another running machine with this host's identity.
type rival struct {
	isGone  bool          // there is none, or it has been silent for long enough
	streams int           // how often it had a stream when this machine asked
	seenAt  time.Duration // boottime of the last time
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
