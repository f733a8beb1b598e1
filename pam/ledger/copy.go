package ledger

import (
	"context"
	"net/netip"
	"time"

	"pim-ssh/pam/finding"
	"pim-ssh/pam/link"
)

const (
	copyStreams   = 3                // that another machine must open before this one counts as its copy
	reconnectTime = 10 * time.Second // in which a running machine opens its stream again
	rebootTime    = 15 * time.Minute // for which the original may be gone before its copy takes its place
)

// checkNotACopy returns when no other running machine has this identity. It asks the brokers before this agent's first
// stream, so the machine that ran first stays the host.
func (f *Follower) checkNotACopy(ctx context.Context, client *link.Client) error {
	for !f.unique {
		inUse, err := client.ClaimIdentity(ctx)
		if err != nil {
			return err
		}
		if inUse {
			f.rivalStreams, f.rivalSeen = f.rivalStreams+1, f.Clock.Boot()
		}
		pause, patience := time.Second, reconnectTime
		if f.rivalStreams >= copyStreams {
			pause, patience = time.Minute, rebootTime
			f.Log.Error("granting has stopped on this host", "why", ErrCopy, "hint", "if this is the original, stop the other machine and restart pim-hostd; else see THE LIFE OF A HOST in pim-hostd(8)")
			f.setCopy(ErrCopy)
			f.EndUnlisted(nil) // it would not hear of their revocation
		}
		if f.unique = f.rivalStreams == 0 || f.Clock.Boot()-f.rivalSeen >= patience; f.unique {
			f.setCopy(nil)
			break
		}
		select {
		case <-ctx.Done():
		case <-f.Clock.After(pause):
		}
	}
	return nil
}

func (f *Follower) setCopy(why error) {
	f.Ledger.Lock()
	defer f.Ledger.Unlock()
	f.Ledger.Copy = why
}

// seenCopy is a machine that showed a broker this host's identity.
type seenCopy struct {
	address netip.Addr
	at      time.Duration // boottime
}

// Copies returns a finding while a copy of this machine asks the brokers.
func (f *Follower) Copies() []finding.Finding {
	seen := f.seenCopy.Load()
	if seen == nil || f.Clock.Boot()-seen.at > rebootTime {
		return nil
	}
	return []finding.Finding{{ID: "machine_copied", Where: seen.address.String(), Kind: finding.Unfit,
		What: "a copy of this machine runs there, with this host's keys",
		Next: "stop the copy, or enrol it by its own token"}}
}
