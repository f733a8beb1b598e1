package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/agent/socketdir"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// open activates a grant. It saves the grant's deadline to /run, starts its systemd unit and expiry timers, verifies
// the timers, and writes the sudo rules. Only then does it let sessions start, so no session ever runs without the
// timers that end it.
func (a *Agent) open(ctx context.Context, w *window, g broker.Grant) error {
	if w.failedOpens == 0 && !w.joined {
		held, _ := a.ledger.Lookup(g.Stem)
		resume := a.ledger.DelayLogins(held)
		defer resume()
	}

	end, err := a.deadlineOf(g)
	if err != nil {
		return err
	}
	remaining := a.clock.Remaining(end)
	if remaining <= 0 {
		return a.ledger.EndExpired(g.Stem)
	}

	if err := a.prepareWindow(ctx, w, g, end); err != nil {
		if a.mayHaveLateTimers(a.Snapshot(), w, g) {
			err = errors.Join(err, a.correctTimers(ctx, w, g))
		}
		return err
	}

	sessionsEnd, extension := a.sessionsEnd(a.Snapshot(), g, end)
	cgroup, err := a.startUnit(ctx, w, g, sessionsEnd, extension)
	if err != nil {
		return err
	}
	if err := socketdir.Make(a.config.RunDir, g); err != nil {
		a.log.Warn("cannot create the socket directory for tmux and screen", "grant", g.ID, "error", err)
	}

	sudo := *a.sudo.Load()
	rulesHidden, err := a.openRules(ctx, w, g, sudo)
	if err != nil {
		return err
	}

	a.sessions.dropPrepared(g.Stem) // the unit may have been recreated
	if err := a.sessions.prepare(g.Stem, cgroup); err != nil {
		return err
	}
	a.noteRemovedRules(w, true)

	w.setOpen(&openWindow{cgroup: cgroup, end: end, sessionsEnd: sessionsEnd, grant: g, rulesHidden: rulesHidden,
		sudo: sudo, membership: w.membership})
	w.withheld = false
	a.openGrants.add(g, a.lookUpCaller(g))
	a.joinGroups(ctx, a.Snapshot(), w, g)
	a.observer.GrantOpened(g)
	a.log.Info("grant open", "grant", g.ID, "person", g.Person, "role", g.Role, "until", g.Until,
		"remaining", remaining.Round(time.Second), "runs_until", sessionsEnd.Wall)
	return nil
}

// prepareWindow does the first steps of opening a grant. It checks that the account was not created for another user,
// looks up the grant's Unix groups, and saves the grant's deadline and groups to /run.
func (a *Agent) prepareWindow(ctx context.Context, w *window, g broker.Grant, end clock.Deadline) error {
	if err := a.checkOwner(g, g.Account); err != nil {
		return err
	}
	// Notify the observer only the first time. If the grant's unit exists already, the grant is being reopened.
	if _, exists := a.config.Units.Cgroup(g.Stem); !exists {
		a.observer.GrantOpening(g, a.Policy())
	}
	w.onMachine = true
	w.end = end
	if err := a.setMembership(ctx, w, g); err != nil {
		return err
	}
	return a.saveWindowFile(w, g)
}

// startUnit starts a grant's systemd unit, and sets the timers that kill its sessions at sessionsEnd. If the grant has
// an extension, sessionsEnd is the extension's end.
//
// Two steps come first. It saves the extension's deadline, in case the agent restarts. And it calls moveSessions: a
// session with several grants must run in the unit of the grant that ends first, and the new end time may change which
// grant that is.
func (a *Agent) startUnit(ctx context.Context, w *window, g broker.Grant, sessionsEnd clock.Deadline,
	extension *broker.Grant) (system.Cgroup, error) {
	if err := a.saveExtension(extension); err != nil {
		return system.Cgroup{}, err
	}
	w.timersFor = 0
	w.setSessionsEnd(sessionsEnd, extension)
	if err := a.moveSessions(g.Stem); err != nil {
		return system.Cgroup{}, err
	}
	cgroup, err := a.config.Units.Open(ctx, expiry.Window{
		Stem:         g.Stem,
		Until:        sessionsEnd.Wall,
		Remaining:    a.clock.Remaining(sessionsEnd),
		MaxLife:      g.From.Add(maxUnitLife).Std().Sub(a.clock.Wall()),
		RemoveFiles:  []string{a.sudoersPath(g.Stem)},
		RemoveGroups: a.groups.RemoveCommand(g.Stem, w.membership),
		KillMembers:  a.groups.KillCommand(w.membership),
	})
	if err == nil {
		w.timersFor = sessionsEnd.Wall
	}
	return cgroup, err
}

var errUnitStopped = errors.New("its systemd unit or one of its timers was stopped")

// checkUnit detects that a grant's systemd unit or one of its timers was stopped too early. It then prevents new
// sessions under the grant, until the agent's loop has set the grant up again.
func (a *Agent) checkUnit(s ledger.Snapshot, w *window) {
	needsUnit := w.timersFor != 0 && s.Remaining(w.sessionsEnd) > expiry.Grace
	if !needsUnit || a.config.Units.IsIntact(w.stem) {
		return
	}
	if w.open != nil && s.MayOpen(w.open.grant) == nil {
		a.progress.unopened.Store(&grantFailure{w.stem, errUnitStopped})
	}
	w.timersFor = 0
	err := a.stopStarts(w)
	a.log.Warn("a grant must be set up again", "grant", w.stem.Grant(), "why", errors.Join(errUnitStopped, err))
}

// openIfDue sets up a grant on this host if its start time has come, or updates its setup if needed. It returns the
// time until the agent's loop must check the grant again.
func (a *Agent) openIfDue(ctx context.Context, w *window) time.Duration {
	s := a.Snapshot()
	g, rest := a.untilDue(s, w)
	if rest > 0 {
		return rest
	}
	if a.isUpToDate(s, w, g) {
		a.updateRules(ctx, s, w, g)
		a.joinGroups(ctx, a.Snapshot(), w, g) // a new snapshot, because writing the rules may have been slow
		return max(0, min(shortPause, a.clock.Remaining(w.open.end)))
	}

	setUp := a.open
	if s.MayOpen(g) != nil {
		setUp = a.correctTimers
	}
	err := a.config.RunSpace.Use(func() error { return setUp(ctx, w, g) })
	a.progress.unopened.Store(&grantFailure{g.Stem, err})
	if err != nil {
		w.failedOpens++
		// Count the pause from before the attempt, so that time spent waiting for systemd shortens it.
		w.nextOpenAt = s.Boot + pauseAfter(w.failedOpens)
		a.log.Error("cannot activate a grant; trying again", "grant", g.ID, "person", g.Person, "role", g.Role, "error", err)
		return shortPause
	}

	w.failedOpens = 0
	w.nextOpenAt = 0
	return 0
}

// untilDue returns the time until a grant must be opened, or its setup corrected. The result is at most 0 if that is
// due now. An open grant with Unix groups is always due, so that its memberships are checked in every round.
//
// It also returns the copy of the grant that it examined. The caller should use that copy, because a policy revision
// can change the ledger's copy at any time.
func (a *Agent) untilDue(s ledger.Snapshot, w *window) (broker.Grant, time.Duration) {
	held, known := a.ledger.Lookup(w.stem)
	g := held.Grant
	isOver := !known || held.Refused != nil || held.IsOver(s.Now())
	switch {
	case isOver && !w.onMachine:
		return g, longPause
	case isOver:
		return g, shortPause
	case a.isUpToDate(s, w, g):
		if len(w.membership.Groups) > 0 || w.joined || a.areRulesOutdated(s, w, g) {
			return g, 0
		}
		return g, min(shortPause, s.Remaining(w.open.end))
	case s.MayOpen(g) != nil:
		if a.mayHaveLateTimers(s, w, g) {
			return g, w.nextOpenAt - s.Boot
		}
		if wait := g.From.Std().Sub(s.Wall); wait > 0 {
			return g, min(shortPause, wait)
		}
		// The grant's start time has passed, but something else keeps it from opening. We cannot tell when the ledger
		// or the clock will change to allow it, so keep polling.
		return g, shortPause
	case !w.onMachine && a.ledger.CheckSigners(w.stem) != nil:
		// Do not set up a grant that a blocked key has signed. If the grant is an extension, setting it up would
		// prolong running sessions.
		return g, shortPause
	default:
		return g, max(w.nextOpenAt-s.Boot, w.untilClaimIsChecked(s.Boot, held))
	}
}

// mayHaveLateTimers reports whether a grant's expiry timers may be set too late. That happens if the grant has been
// shortened or has lost an extension, or if this agent has not verified the timers yet.
func (a *Agent) mayHaveLateTimers(s ledger.Snapshot, w *window, g broker.Grant) bool {
	// If the grant no longer applies to this host, its timers do not matter, because endIfOver ends it.
	if !w.onMachine || hostverify.CheckHost(g, s.Host) != nil {
		return false
	}
	if _, exists := a.cgroupOf(w.stem); !exists {
		return false
	}
	sessionsEnd, _ := a.sessionsEnd(s, g, w.end)
	return w.timersFor == 0 || g.Until < w.end.Wall || sessionsEnd.Wall < w.timersFor
}

// correctTimers updates the expiry timers of a grant that has a unit but cannot be reopened now, for example because
// the policy has expired, the clock is behind or /run is full. If the grant was shortened, its sudo rules still have
// the old end time, so they are removed until it reopens.
func (a *Agent) correctTimers(ctx context.Context, w *window, g broker.Grant) error {
	end, err := a.deadlineOf(g)
	if err != nil {
		return err
	}
	if a.clock.Remaining(end) <= 0 {
		return a.ledger.EndExpired(g.Stem)
	}

	if f, err := a.readWindowFile(g.Stem); err != nil || g.Until < f.Until {
		if err := a.stopStarts(w); err != nil {
			return err
		}
	}

	w.end = end
	sessionsEnd, extension := a.sessionsEnd(a.Snapshot(), g, end)
	_, err = a.startUnit(ctx, w, g, sessionsEnd, extension)
	return err
}

// isUpToDate reports whether the unit, timers, rules and groups of an open grant are those it needs now.
func (a *Agent) isUpToDate(s ledger.Snapshot, w *window, g broker.Grant) bool {
	if w.open == nil || !sameRules(w.open.grant, g) || a.userdbFilesRemoved(w) {
		return false
	}
	isLookupDue := w.nextLookupAt != 0 && s.Boot >= w.nextLookupAt && s.MayOpen(g) == nil
	if isLookupDue || !slices.Equal(w.open.membership.Groups, w.membership.Groups) {
		return false
	}
	sessionsEnd, _ := a.sessionsEnd(s, g, w.open.end)
	return sessionsEnd.Wall == w.timersFor
}

// sameRules reports whether two grants need the same setup on this host.
func sameRules(a, b broker.Grant) bool {
	sameRule := func(x, y policy.SudoRule) bool { return x.As == y.As && slices.Equal(x.Commands, y.Commands) }
	return a.Until == b.Until && a.Account == b.Account && slices.EqualFunc(a.Sudo, b.Sudo, sameRule) &&
		a.SudoFrom == b.SudoFrom && slices.Equal(a.Groups, b.Groups) && a.RootEquivalent == b.RootEquivalent && a.Record == b.Record
}
