package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/agent/socketdir"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// endIfOver removes a grant from this host if it has ended, is no longer valid here, or is blocked by a finding. It
// returns the time until the loop must check the grant again.
func (a *Agent) endIfOver(ctx context.Context, s ledger.Snapshot, w *window) time.Duration {
	g, _ := a.ledger.Lookup(w.stem) // only the loop removes grants from the ledger; an unknown grant fails CheckHost
	refused := g.Refused
	if refused == nil {
		refused = hostverify.CheckHost(g.Grant, s.Host)
	}

	isOver := g.IsOver(s.Now()) || (w.onMachine && s.Remaining(w.end) <= 0)
	if isOver && g.Tombstone == nil && refused == nil {
		if err := a.ledger.EndExpired(w.stem); err != nil {
			a.log.Error("cannot save the end of a grant; trying again", "grant", g.ID, "error", err)
		}
	}

	if g.EndedEarly() && g.Unreported {
		w.awaitsBase = !a.endContinuedSessions(ctx, s, g)
	}
	if !w.onMachine {
		if g.Unreported {
			a.reportEndOnce(w)
		}
		return longPause
	}

	isOver = isOver || refused != nil
	withheld := s.WhyRoleWithheld(g.Scope)
	if isOver && refused == nil && s.Remaining(w.sessionsEnd) > 0 {
		// The grant has expired, but an extension keeps its sessions running. If a finding now blocks the role, those
		// sessions must end too. An active grant would only be suspended until the finding goes away. An expired grant
		// can never be reopened, so treat it as refused, which removes it for good.
		refused = withheld
	}
	mustWithhold := !isOver && withheld != nil && !w.withheld
	if !isOver && !mustWithhold {
		return a.terminateBeforeEnd(s.Moment, w)
	}

	if wait := w.nextEndAt - s.Boot; wait > 0 {
		return wait
	}

	var wait time.Duration
	var err error
	if mustWithhold {
		wait = longPause
		err = a.withhold(ctx, w, withheld)
	} else {
		wait, err = a.endOrContinue(ctx, w, g, refused)
	}
	if err != nil {
		w.failedEnds++
		w.nextEndAt = a.clock.Boot() + pauseAfter(w.failedEnds)
		a.log.Error("cannot end a grant; trying again", "grant", g.ID, "error", err)
		return shortPause
	}

	w.failedEnds = 0
	w.nextEndAt = 0
	return wait
}

// endOrContinue removes a finished grant from this host, or lets its sessions continue under an extension. It returns
// the time until the loop must check the grant again.
func (a *Agent) endOrContinue(ctx context.Context, w *window, g ledger.Grant, refused error) (time.Duration, error) {
	why := "the grant has expired"
	switch {
	case g.EndedEarly() && g.Tombstone.How == storage.EndedByRevoke:
		why = "it was revoked, or ended by a block of you or an approver, a policy change or a restore; for the cause and " +
			"the next step, run on your computer: pim-ssh show " + string(g.ID)
	case g.EndedEarly():
		why = "ended by " + string(g.Tombstone.How)
	case refused != nil:
		why = refused.Error()
	}

	if !g.EndedEarly() && refused == nil {
		if continues, err := a.continueUnderExtension(ctx, w, g.Grant); continues || err != nil {
			return a.terminateBeforeEnd(a.clock.Moment(), w), err
		}
		if a.clock.Remaining(w.sessionsEnd) > 0 {
			why = "its extension has ended"
		}
		w.hasLostExtension.Store(len(a.loop.extensions[g.ID]) > 0)
	}
	// Sessions that end before their time have had no notice yet.
	if g.EndedEarly() || refused != nil || a.clock.Remaining(w.sessionsEnd) > 0 {
		if wait := a.terminateNow(w, why); wait > 0 {
			return wait, nil
		}
	}

	if err := a.endGrant(ctx, w); err != nil {
		return 0, fmt.Errorf("%s, %w", why, err)
	}
	sessions, processes := w.termination.Found()
	a.log.Info("grant ended", "grant", g.ID, "why", why, "sessions", sessions, "processes", processes)

	w.onMachine = false
	w.timersFor = 0
	w.withheld = false
	a.reportEndOnce(w)
	a.observer.GrantClosed(w.stem)
	w.termination = expiry.Termination{}
	return longPause, nil
}

// withhold suspends a grant and ends its sessions. It is called if the role has "on_finding: withhold" and a finding
// shows that grants can be bypassed on this host. If the grant is an extension, the sessions of the earlier grants are
// ended separately.
//
// The grant may reopen later. So its window file, which holds its deadline, is kept, and reopening cannot make it last
// longer.
func (a *Agent) withhold(ctx context.Context, w *window, why error) error {
	if err := a.endAllButWindowFile(ctx, w); err != nil {
		return fmt.Errorf("cannot end the sessions of a blocked grant: %w", err)
	}
	w.withheld = true
	w.termination.IsNoted = false
	w.timersFor = 0
	a.log.Warn("blocked a grant on this host and ended its sessions", "grant", w.stem.Grant(), "why", why)
	return nil
}

// endGrant removes everything that was set up for a grant, with the window file last. The loop retries until it returns
// nil.
func (a *Agent) endGrant(ctx context.Context, w *window) error {
	err := a.endAllButWindowFile(ctx, w)
	if err := socketdir.Remove(a.config.RunDir, w.stem); err != nil {
		a.log.Warn("cannot remove the socket directory for tmux and screen", "grant", w.stem.Grant(), "error", err)
	}
	if err != nil {
		return err // keep the grant's file in /run: after a restart, the agent reads from it which groups to clean up
	}
	return atomicfile.Remove(a.windowFilePath(w.stem))
}

// endAllButWindowFile first removes a grant's sudo rules, so that no new session starts, and its group memberships.
// Then it kills the grant's sessions in other units, the processes in its own unit, and any process that still has its
// groups. Each step runs even if an earlier one failed. The timers are removed only if all steps succeeded, so that
// they finish the job if the agent dies.
func (a *Agent) endAllButWindowFile(ctx context.Context, w *window) error {
	err := a.stopStarts(w)
	a.noteVictims(w)
	w.termination.Count(a.sessionCgroups(w.stem))
	err = errors.Join(
		err,
		a.leaveGroups(ctx, w),
		a.killSessionsInOtherUnits(ctx, w.stem),
		a.killUnit(ctx, w.stem),
		groups.Run(ctx, a.groups.KillCommand(w.membership)),
	)
	if err != nil {
		return err
	}
	return a.config.Units.Close(ctx, w.stem)
}

// killUnit kills every process in a grant's unit, directly through the cgroup. So it works even if systemd hangs or the
// machine cannot start new processes.
func (a *Agent) killUnit(ctx context.Context, stem broker.Stem) error {
	cgroup, exists := a.config.Units.Cgroup(stem)
	if !exists {
		return nil
	}
	return expiry.KillAll(ctx, map[string]system.Cgroup{stem.Unit(): cgroup})
}

// stopStarts prevents new sessions under a grant.
//
// The order matters: it removes the sudo rules and records their removal, and only then marks the grant as closed.
// Otherwise a sudo run could match one of these rules unnoticed, and be allowed under another of the account's grants.
func (a *Agent) stopStarts(w *window) error {
	err := atomicfile.Remove(a.sudoersPath(w.stem))
	a.noteRemovedRules(w, err == nil)
	w.setOpen(nil)
	a.openGrants.remove(w.stem)
	a.sessions.dropPrepared(w.stem)
	return err
}

// noteRemovedRules records that a grant's sudo rules were removed or, if areGone is false, that removing them failed.
func (a *Agent) noteRemovedRules(w *window, areGone bool) {
	if w.open != nil {
		w.rulesToRemove = &w.open.grant
	}
	switch {
	case w.rulesToRemove == nil:
	case areGone:
		a.removedRules.add(*w.rulesToRemove)
		w.rulesToRemove = nil
	default:
		a.removedRules.addAt(*w.rulesToRemove, notYetRemoved)
	}
}

// killSessionsInOtherUnits kills those of a grant's sessions that run in another grant's systemd unit. A session can
// depend on several grants, but runs in the unit of only one.
func (a *Agent) killSessionsInOtherUnits(ctx context.Context, stem broker.Stem) error {
	cgroups := map[string]system.Cgroup{}
	for _, s := range a.sessions.ofGrant(stem) {
		if s.Stem == stem {
			continue
		}
		if cgroup, exists := a.cgroupOf(s.Stem); exists {
			a.log.Info("ended a session because one of its grants ended", "session", s.Name(), "grant", stem.Grant(), "in", s.Stem.Unit())
			cgroups[s.Name()] = cgroup.Child(s.Name())
		}
	}
	return expiry.KillAll(ctx, cgroups)
}
