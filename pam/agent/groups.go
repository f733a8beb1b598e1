package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/system"
)

// loginDelay is the time allowed between the PAM module's check of a login and the moment when the login reads its
// groups.
const loginDelay = 5 * time.Second

// joinGroups keeps the holder's account in a grant's Unix groups while the grant can start sessions, and removes the
// account from them otherwise.
func (a *Agent) joinGroups(ctx context.Context, s ledger.Snapshot, w *window, g broker.Grant) {
	want := len(w.membership.Groups) > 0 && w.open != nil && a.IsEnforcing() && a.mayStart(s, "", g) == nil &&
		// A finding can prevent adding the account to the groups, but does not remove it.
		(w.joined || s.WhyWithheld(finding.Groups, g.Scope) == nil)
	switch {
	case want && w.joined && a.groups.FilesExist(w.membership):
		if s.Boot < w.lateLoginsUntil {
			a.noteKilledMembers(w, a.groups.KillOutsideUnits(w.membership))
		}
		return
	case !want && !w.joined, want && s.Boot < w.nextJoinAt:
		return
	case !want:
		if err := a.leaveGroups(ctx, w); err != nil {
			a.log.Error("cannot remove an account from a grant's groups; trying again", "grant", g.ID, "account", g.Account, "error", err)
		}
		return
	}

	w.setJoined(true)
	if err := a.config.RunSpace.Use(func() error { return a.groups.Add(ctx, g.Stem, w.membership) }); err != nil {
		w.nextJoinAt = s.Boot + longPause
		a.reportRefusedGroups(w, g, errors.Join(err, a.leaveGroups(ctx, w)))
		return
	}

	w.lateLoginsUntil = s.Boot + loginDelay
	a.noteKilledMembers(w, a.groups.KillOutsideUnits(w.membership))
	a.log.Info("added an account to the groups of a grant", "grant", g.ID, "account", g.Account, "groups", w.membership.ScriptArguments())
}

// leaveGroups removes the account from a grant's groups, so that new sessions do not get them.
func (a *Agent) leaveGroups(ctx context.Context, w *window) error {
	if err := groups.Run(ctx, a.groups.RemoveCommand(w.stem, w.membership)); err != nil {
		return err
	}
	w.setJoined(false)
	return nil
}

// userdbFilesRemoved reports whether the files in /run/userdb that put the account in a grant's groups have
// disappeared.
//
// That happens if the clock jumps forward and then back: the expiry timers fire and remove the files, but the grant is
// still valid afterwards. The timers have then been used up, so the caller must set new ones before it restores the
// files.
func (a *Agent) userdbFilesRemoved(w *window) bool {
	return w.joined && !a.groups.FilesExist(w.membership)
}

// setMembership resolves the groups that a grant gives on this host, and removes the memberships that it no longer
// gives.
func (a *Agent) setMembership(ctx context.Context, w *window, g broker.Grant) error {
	var m groups.Membership
	var refused error
	if err := a.yieldingToEnds(ctx, func(ctx context.Context) error {
		m, refused = a.groups.Resolve(ctx, g)
		if refused != nil {
			return ctx.Err() // an interrupted lookup says nothing about the groups
		}
		return nil
	}); err != nil {
		return fmt.Errorf("interrupted the lookup of its groups to end another grant: %w", err)
	}

	w.nextLookupAt = 0
	if errors.Is(refused, system.ErrNameServiceHangs) {
		w.nextLookupAt = a.clock.Boot() + longPause
		refused = fmt.Errorf("%w; the host keeps trying, so log in again later if you lack a group", refused)
		if w.mayKeepGroups(g) {
			m = w.membership // a slow lookup is no reason to kill the sessions that have these groups
		}
	}

	if gone := w.membership.Without(m); len(gone.Groups) > 0 {
		err := errors.Join(groups.Run(ctx, a.groups.RemoveCommand(g.Stem, gone)), groups.Run(ctx, a.groups.KillCommand(gone)))
		if err != nil {
			return err
		}
	}

	w.membership = m
	a.reportRefusedGroups(w, g, refused)
	return nil
}

// mayKeepGroups reports whether the account was given groups for this grant, and the grant still allows all of them.
// After a restart of the agent, w.open is nil, so only the account and the groups' names can be compared.
func (w *window) mayKeepGroups(g broker.Grant) bool {
	if w.open != nil && w.open.grant.RootEquivalent != g.RootEquivalent {
		return false
	}
	isWithdrawn := func(held groups.Group) bool { return !slices.Contains(g.Groups, held.Name) }
	return w.membership.Account == g.Account && !slices.ContainsFunc(w.membership.Groups, isWithdrawn)
}

// savedMembership reads a grant's account and groups from its window file. If that is damaged, it uses the grant's
// files in the members directory.
func (a *Agent) savedMembership(ctx context.Context, stem broker.Stem) groups.Membership {
	if f, err := a.readWindowFile(stem); err == nil && len(f.Member.Groups) > 0 {
		return f.Member
	}
	return a.groups.FindMembership(ctx, stem)
}
