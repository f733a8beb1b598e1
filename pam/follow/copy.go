package follow

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/pam/grants"
)

const (
	copyProofs    = 3                // streams that another machine must open before this one counts as its copy
	reconnectTime = 10 * time.Second // in which a running machine opens its stream again
	copyAskPause  = time.Second
	copyShownFor  = 24 * time.Hour
)

var errCopy = errors.New("this machine is a copy of a host that is running; remove /var/lib/pim-ssh/host, " +
	"enrol it by its own token (pim-ssh host token NAME) and restart pim-hostd")

// checkNotACopy asks the brokers, before this agent's first stream, whether another running machine has its identity.
// The machine that ran first stays the host. A machine that was moved or restored has no such rival, and passes.
func (f *Follower) checkNotACopy(ctx context.Context, client *api.Client) error {
	proofs, until := 0, time.Duration(0)
	for !f.unique {
		inUse, err := client.IdentityInUse(ctx)
		if err != nil {
			return err
		}
		if inUse {
			proofs, until = proofs+1, f.Clock.Boot()+reconnectTime
		}
		if proofs == copyProofs {
			f.Log.Error("granting has stopped on this host", "why", errCopy)
			f.Ledger.Lock()
			f.Ledger.Copy = errCopy
			f.Ledger.Unlock()
			f.Wake.Set()
			return errCopy
		}
		if f.unique = f.Clock.Boot() >= until; !f.unique {
			select {
			case <-ctx.Done():
			case <-f.Clock.After(copyAskPause):
			}
		}
	}
	return nil
}

// seenCopy is a machine that showed a broker this host's identity.
type seenCopy struct {
	address netip.Addr
	at      time.Duration // boottime
}

// Copies returns a finding for a day after a broker named a copy of this machine.
func (f *Follower) Copies() []grants.Finding {
	seen := f.seenCopy.Load()
	if seen == nil || f.Clock.Boot()-seen.at > copyShownFor {
		return nil
	}
	return []grants.Finding{{ID: "machine_copied", Where: seen.address.String(),
		What: "a copy of this machine started there, with this host's keys; enrol the copy by its own token"}}
}
