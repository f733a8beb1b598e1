package agent

import (
	"cmp"
	"context"
	"errors"
	"time"

	"pim-ssh/pam/storage"
)

// errPolicyUnsaved means that the disk has failed to save the current revision. pim-hostd enforce reads the policy from
// disk, so it would apply an older revision.
var errPolicyUnsaved = errors.New("it is not saved yet, because the disk of the state directory is full, read-only or hung")

// applyPolicies updates /etc after each policy revision, including revisions that arrived while the agent was stopped.
func (a *Agent) applyPolicies(ctx context.Context) {
	for a.config.ApplyPolicy != nil {
		var retry <-chan time.Time
		if err := a.applyPolicy(ctx); err != nil && ctx.Err() == nil {
			a.log.Error("cannot apply the current policy to this host's configuration; trying again",
				"revision", a.ledger.Chain().Ref().Revision, "error", err)
			retry = a.clock.After(longPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.ledger.PolicyChanged():
		case <-retry:
		}
	}
}

func (a *Agent) applyPolicy(ctx context.Context) error {
	chain := a.ledger.Chain()
	now := appliedPolicy{ref: chain.Ref(), logins: loginsOn(chain.Current(), a.ledger.Host())}
	if a.config.AgentDir.HasRef(storage.AppliedPolicyFile, now.ref) {
		a.setApplied(now)
		return nil
	}

	a.config.StateChanged.Set()
	err := a.awaitSavedPolicy(ctx)
	if err == nil {
		err = a.RepairEtc(ctx)
	}

	// A revision that arrives meanwhile can make enforce fail, and the caller applies that one next. So ignore such a
	// failure, but not twice in a row.
	a.ignoredFailure = err != nil && !a.ignoredFailure && a.ledger.Chain().Ref() != now.ref
	if a.ignoredFailure {
		return nil
	}
	if err != nil {
		before := *cmp.Or(a.applied.Load(), &appliedPolicy{})
		before.err = err
		a.setApplied(before)
		return err
	}

	a.setApplied(now)
	a.observer.PrivilegesChanged()
	return a.config.AgentDir.PutJSON(now.ref, storage.AppliedPolicyFile)
}

// awaitSavedPolicy waits until the policy is on disk, and gives up if the disk fails. An unsaved policy alone is no sign
// of trouble: the next revision may be arriving, or the disk may have been slow for a moment.
func (a *Agent) awaitSavedPolicy(ctx context.Context) error {
	agentDir := a.config.AgentDir
	for {
		agentDir.Retry()
		switch {
		case agentDir.IsPolicySaved():
			return nil
		case agentDir.Failure() != nil:
			return errPolicyUnsaved
		case !a.clock.Sleep(ctx, shortPause):
			return ctx.Err()
		}
	}
}

// RepairEtc rewrites our files in /etc to match the policy, by calling Config.ApplyPolicy. It first waits for any such
// call that is already running.
func (a *Agent) RepairEtc(ctx context.Context) error {
	a.applying.Lock()
	defer a.applying.Unlock()
	return a.config.ApplyPolicy(ctx)
}
