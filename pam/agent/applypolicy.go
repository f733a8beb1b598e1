package agent

import (
	"context"
	"time"

	"pim-ssh/pam/storage"
)

// applyPolicies keeps /etc in step with the policy, also with revisions that came while no agent ran.
func (a *Agent) applyPolicies(ctx context.Context) {
	for a.config.ApplyPolicy != nil {
		var retry <-chan time.Time
		if ref := a.ledger.Chain().Ref(); !a.config.Spool.HasRef(storage.AppliedPolicyFile, ref) {
			err := a.RepairEtc(ctx)
			if err == nil {
				err = a.config.Spool.PutJSON(ref, storage.AppliedPolicyFile)
				a.observer.PrivilegesChanged()
			}
			if err != nil && ctx.Err() == nil {
				a.log.Error("cannot apply the current policy to this host's configuration; trying again", "revision", ref.Revision, "error", err)
				retry = a.clock.After(longPause)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-a.ledger.PolicyChanged():
		case <-retry:
		}
	}
}

// RepairEtc calls ApplyPolicy, one call at a time.
func (a *Agent) RepairEtc(ctx context.Context) error {
	a.applying.Lock()
	defer a.applying.Unlock()
	return a.config.ApplyPolicy(ctx)
}
