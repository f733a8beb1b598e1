package agent

import (
	"context"
	"errors"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/ledger"
)

// joinGroups makes sure that the account of a grant is in the grant's groups exactly while sessions may begin under the
// grant.
func (a *Agent) joinGroups(ctx context.Context, s ledger.Snapshot, e *ledger.Entry, g broker.Grant) {
	want := len(e.Member.Groups) > 0 && e.Opened != nil && a.IsEnforcing() && s.MayStart(g) == nil &&
		(e.Joined || s.WhyWithheld(finding.Groups, g) == nil) // who is in them stays
	now := s.Boot
	switch {
	case want && e.Joined && a.groups.RecordsExist(e.Member):
		if now < e.Look {
			a.groups.KillOutsideUnits(e.Member)
		}
		return
	case !want && !e.Joined, want && now < e.Rejoin:
		return
	case !want:
		if err := a.leaveGroups(ctx, g.Stem, e); err != nil {
			a.Log.Error("groups not taken back yet, trying again", "grant", g.ID, "account", g.Account, "error", err)
		}
		return
	}
	e.Gate.Lock()
	e.Joined = true
	e.Gate.Unlock()
	err := a.groups.Add(ctx, g.Stem, e.Member)
	if err != nil {
		e.Rejoin = now + longPause
		a.reportRefusedGroups(e, g, errors.Join(err, a.leaveGroups(ctx, g.Stem, e)))
		return
	}
	e.Look = now + loginDelay
	a.groups.KillOutsideUnits(e.Member)
	a.Log.Info("groups given", "grant", g.ID, "account", g.Account, "groups", e.Member.ScriptArguments())
}

// recordsRemoved reports whether somebody removed a grant's membership records. It may have been the grant's timers,
// after somebody set the clock forward and back: then the timers are set again before the records return.
func (a *Agent) recordsRemoved(e *ledger.Entry) bool {
	return e.Joined && !a.groups.RecordsExist(e.Member)
}

// loginDelay is how long a login may take from the module's question to its own look at the groups.
const loginDelay = 5 * time.Second

// setMembership finds out which groups a grant gives here, and takes back those that it no longer gives.
func (a *Agent) setMembership(ctx context.Context, e *ledger.Entry, g broker.Grant) error {
	m, refused := a.groups.Resolve(ctx, g)
	if gone := e.Member.Without(m); len(gone.Groups) > 0 {
		if err := errors.Join(groups.Run(ctx, a.groups.RemoveCommand(g.Stem, gone)),
			groups.Run(ctx, a.groups.KillCommand(gone))); err != nil {
			return err
		}
	}
	e.Member = m
	a.reportRefusedGroups(e, g, refused)
	return nil
}

// reportRefusedGroups logs and reports, once, which of a grant's groups cannot be given here and why.
func (a *Agent) reportRefusedGroups(e *ledger.Entry, g broker.Grant, err error) {
	if err == nil || e.Refusal == err.Error() {
		return
	}
	e.Refusal = err.Error()
	for why := range strings.Lines(err.Error()) {
		a.Log.Error("group refused", "grant", g.ID, "person", g.Person, "why", strings.TrimSpace(why))
	}
	a.Reports.Refused("groups", g.Account, g.Stem, strings.ReplaceAll(err.Error(), "\n", "; "))
}

// leaveGroups takes a grant's groups back from its account: sessions that begin now do not have them.
func (a *Agent) leaveGroups(ctx context.Context, stem broker.Stem, e *ledger.Entry) error {
	if err := groups.Run(ctx, a.groups.RemoveCommand(stem, e.Member)); err != nil {
		return err
	}
	e.Gate.Lock()
	e.Joined = false
	e.Gate.Unlock()
	return nil
}

// recordedMembership returns which groups a grant gave to which account, by its record; by its files among the members
// when the record is torn.
func (a *Agent) recordedMembership(ctx context.Context, stem broker.Stem) groups.Membership {
	if r, err := a.readRecord(stem); err == nil && len(r.Member.Groups) > 0 {
		return r.Member
	}
	return a.groups.FindMembership(ctx, stem)
}
