package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/agent/socketdir"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// open activates a grant. It sets up the window file, the unit, its timers (which are read back) and the sudo rules
// before it lets sessions start, so no session exists without the timers that end it.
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
		return a.ledger.EndLapsed(g.Stem)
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

// prepareWindow checks a grant's account, looks up its groups, and saves its window file.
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
// It first saves the extension's deadline, in case the agent restarts. A new end time can also change which of a
// session's grants ends first, so it moves such sessions to the right unit.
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

// openIfDue opens a grant whose window has begun, and returns how long until the loop must look at it again.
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

// untilDue returns the time until a window must be opened or corrected, or at most 0 if that is due now. A window with
// groups is always due, because its memberships must be checked. It also returns the grant that it examined, because a
// policy revision may replace the ledger's copy at any time.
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
		// No time is known at which the grant becomes valid. That takes a change in the ledger or of the clock, so keep
		// polling.
		return g, shortPause
	case !w.onMachine && a.ledger.CheckSigners(w.stem) != nil:
		return g, shortPause // do not set up a grant with a blocked signer, because it could then extend running sessions
	default:
		return g, max(w.nextOpenAt-s.Boot, w.untilClaimIsChecked(s.Boot, held))
	}
}

// mayHaveLateTimers reports whether a grant's expiry timers may be set too late. That happens if the grant has been
// shortened or has lost an extension, or if this agent has not verified the timers yet.
func (a *Agent) mayHaveLateTimers(s ledger.Snapshot, w *window, g broker.Grant) bool {
	if !w.onMachine || hostverify.CheckHost(g, s.Host) != nil { // endIfOver ends a grant that no longer covers the host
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
		return a.ledger.EndLapsed(g.Stem)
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
