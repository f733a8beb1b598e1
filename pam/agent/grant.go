package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// record is /run/pim-ssh/open/<stem>.json: the window's end on the boottime clock, which nobody can set, for an agent
// that restarts.
type record struct {
	Grant    broker.GrantID    `json:"grant"`
	Until    statement.Time    `json:"until"`
	BootID   string            `json:"boot_id"`
	Boottime int64             `json:"boottime"` // nanoseconds of CLOCK_BOOTTIME at which the window ends
	Member   groups.Membership `json:"member,omitzero"`
}

func (a *Agent) recordPath(stem broker.Stem) string {
	return filepath.Join(a.RunDir, openDir, string(stem)+".json")
}

func (a *Agent) sudoersPath(stem broker.Stem) string {
	return filepath.Join(a.RunDir, sudoersDir, stem.SudoersFile())
}

// deadlineOf returns the end of a grant's window, or the end in its record when this boot wrote one that is earlier.
func (a *Agent) deadlineOf(g broker.Grant) (clock.Deadline, error) {
	d := a.Clock.Deadline(g.Until)
	r, err := a.readRecord(g.Stem)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return d, nil
	case err != nil:
		return clock.Deadline{}, fmt.Errorf("record of %s: %w", g.ID, err)
	case r.BootID == a.BootID:
		d.Boot = min(d.Boot, time.Duration(r.Boottime))
	}
	return d, nil
}

func (a *Agent) readRecord(stem broker.Stem) (record, error) {
	var r record
	data, err := os.ReadFile(a.recordPath(stem))
	if err == nil {
		err = statement.DecodeStrict(data, &r)
	}
	return r, err
}

// untilDue returns how long until there is something to open or to correct for an entry; 0 or less when there is now.
// An entry that gives groups is always due, because its memberships must be checked. It also returns the grant that
// this holds for: a revision may replace the entry's at any time.
func (a *Agent) untilDue(s ledger.Snapshot, e *ledger.Entry) (g broker.Grant, rest time.Duration) {
	a.Ledger.RLock()
	g, over := e.Grant, e.Refused != nil || e.IsOver(s.Now())
	a.Ledger.RUnlock()
	switch {
	case over && !e.Present:
		return g, longPause
	case over:
		return g, shortPause
	case a.isUpToDate(s, e, g):
		if len(e.Member.Groups) > 0 || e.Joined || a.hidesRules(s, g) != e.Opened.RulesHidden {
			return g, 0
		}
		return g, min(shortPause, s.Remaining(e.Opened.End))
	case s.MayOpen(g) != nil:
		if wait := g.From.Std().Sub(s.Wall); wait > 0 {
			return g, min(shortPause, wait)
		}
		return g, shortPause // refused for what only an event, or a clock that somebody sets, can change
	default:
		return g, e.Retry - s.Boot
	}
}

// openIfDue opens a grant whose window has begun, and returns how long until the loop must look at it again.
func (a *Agent) openIfDue(ctx context.Context, e *ledger.Entry) time.Duration {
	s := a.Snapshot()
	g, rest := a.untilDue(s, e)
	if rest > 0 {
		return rest
	}
	if a.isUpToDate(s, e, g) {
		a.updateRules(ctx, s, e, g)
		a.joinGroups(ctx, a.Snapshot(), e, g) // the rules may have taken a while
		return max(0, min(shortPause, a.Clock.Remaining(e.Opened.End)))
	}
	err := a.open(ctx, e, g)
	if a.progress.unopened.Store(&grantFailure{g.Stem, err}); err != nil {
		e.Failures++
		e.Retry = a.Clock.Boot() + min(longPause, shortPause<<min(e.Failures, 5))
		a.Log.Error("grant not opened", "grant", g.ID, "person", g.Person, "role", g.Role, "error", err)
		return shortPause
	}
	e.Failures, e.Retry = 0, 0
	return 0
}

// isUpToDate reports whether the unit, timers, rules and groups of an open grant are those it needs now.
func (a *Agent) isUpToDate(s ledger.Snapshot, e *ledger.Entry, g broker.Grant) bool {
	if e.Opened == nil || !sameRules(e.Opened.As, g) || a.recordsRemoved(e) {
		return false
	}
	last, _ := a.sessionsEnd(s, g, e.Opened.End)
	return last.Wall == e.TimersFor
}

// sameRules reports whether what was set up for one grant is right for the other.
func sameRules(a, b broker.Grant) bool {
	sameRule := func(x, y policy.SudoRule) bool { return x.As == y.As && slices.Equal(x.Commands, y.Commands) }
	return a.Until == b.Until && a.Account == b.Account && slices.EqualFunc(a.Sudo, b.Sudo, sameRule) &&
		a.SudoFrom == b.SudoFrom && slices.Equal(a.Groups, b.Groups) && a.RootEquivalent == b.RootEquivalent
}

// open sets up everything that ends the window before the one thing that begins it: first the record, the unit and its
// timers (read back) and the sudo rules, and only then the entry in the ledger by which sessions may start.
func (a *Agent) open(ctx context.Context, e *ledger.Entry, g broker.Grant) error {
	end, err := a.deadlineOf(g)
	if err != nil {
		return err
	}
	remaining := a.Clock.Remaining(end)
	if remaining <= 0 {
		return a.EndForGood(e, spool.EndedByLapse)
	}
	if _, exists := a.Units.Cgroup(g.Stem); !exists { // else the observer was told when it first opened
		a.observer.GrantOpening(g, a.Policy())
	}
	e.Present, e.End = true, end
	if err := a.setMembership(ctx, e, g); err != nil {
		return err
	}
	if err := a.writeRecord(e, g, end); err != nil {
		return err
	}
	last, by := a.sessionsEnd(a.Snapshot(), g, end)
	cgroup, err := a.startUnit(ctx, e, g, last, by)
	if err != nil {
		return err
	}
	if err := a.makeSocketDir(g); err != nil {
		a.Log.Warn("cannot make the directory for tmux and screen", "grant", g.ID, "error", err)
	}
	hidden, err := a.openRules(ctx, e, g)
	if err != nil {
		return err
	}
	a.sessions.DropPrepared(g.Stem) // the unit may have been made anew
	if err := a.sessions.Prepare(g.Stem, cgroup); err != nil {
		return err
	}
	if e.Opened != nil {
		a.removedRules.add(e.Opened.As)
	}
	e.Gate.Lock()
	e.Opened = &ledger.Opened{Cgroup: cgroup, End: end, Last: last, As: g, RulesHidden: hidden, Member: e.Member}
	e.Gate.Unlock()
	e.Withheld = false
	a.openings.Add(e, g, a.Lookup)
	a.joinGroups(ctx, a.Snapshot(), e, g)
	a.observer.GrantOpened(g)
	a.Log.Info("grant open", "grant", g.ID, "person", g.Person, "role", g.Role, "until", g.Until, "remaining",
		remaining.Round(time.Second),
		"runs_until", last.Wall)
	return nil
}

// openRules writes a grant's sudo rules, or removes them while they must be hidden; updateRules brings them back. A
// sudo that reads nothing now, as in the middle of an upgrade, keeps nobody from logging in.
func (a *Agent) openRules(ctx context.Context, e *ledger.Entry, g broker.Grant) (hidden bool, err error) {
	if len(sudoers.RulesOf(g)) == 0 {
		return false, atomicfile.Remove(a.sudoersPath(g.Stem))
	}
	if a.Snapshot().MayStartPart(finding.Sudo, g) == nil {
		if err = a.Tools.WriteRules(ctx, filepath.Join(a.RunDir, sudoersDir), g); err == nil {
			return false, nil
		}
		a.retryRules(e, g, err)
	}
	return true, atomicfile.Remove(a.sudoersPath(g.Stem))
}

// endIfOver ends everything of a grant that may open nothing any more, and returns how long until the loop must look at
// it again.
func (a *Agent) endIfOver(ctx context.Context, s ledger.Snapshot, stem broker.Stem, e *ledger.Entry) time.Duration {
	a.RetryTombstone(e)
	a.Ledger.RLock()
	g, over, refused, ended, unreported := e.Grant, e.IsOver(s.Now()), e.Refused, e.Ended, e.Unreported
	if refused == nil {
		refused = ledger.NotForHost(e.Grant, a.Ledger.Host)
	}
	a.Ledger.RUnlock()
	withheld := s.WhyRoleWithheld(g)
	lapsed := e.Present && s.Remaining(e.End) <= 0
	if ended == nil && refused == nil && (over || lapsed) {
		if err := a.EndForGood(e, spool.EndedByLapse); err != nil {
			a.Log.Error("lapse not kept on disk", "grant", stem.Grant(), "error", err)
		}
	}
	if !e.Present {
		if unreported {
			a.reportEndOnce(stem, e)
		}
		return longPause
	}
	over = over || lapsed || refused != nil
	if over && refused == nil && s.Remaining(e.Last) > 0 {
		// what would go on under an extension ends too, and for good: a lapsed grant cannot be withheld and opened
		// again
		refused = withheld
	}
	withhold := !over && withheld != nil && !e.Withheld
	if !over && !withhold {
		return a.terminateBeforeEnd(s.Moment, stem, e)
	}
	if wait := e.Again - s.Boot; wait > 0 {
		return wait
	}
	var wait time.Duration
	var err error
	if withhold {
		wait, err = longPause, a.withhold(ctx, stem, e, withheld)
	} else {
		wait, err = a.endOrContinue(ctx, stem, e, g, refused, ended)
	}
	if err != nil {
		e.FailedEnds++
		e.Again = a.Clock.Boot() + min(longPause, shortPause<<min(e.FailedEnds, 5))
		a.Log.Error("grant not ended yet, trying again", "grant", stem.Grant(), "error", err)
		return shortPause
	}
	e.FailedEnds, e.Again = 0, 0
	return wait
}

// endOrContinue ends everything of a grant that may start nothing more, or leaves what runs to the grant's extension.
// It returns how long until the loop must look at the grant again.
func (a *Agent) endOrContinue(ctx context.Context, stem broker.Stem, e *ledger.Entry, g broker.Grant, refused error,
	ended *spool.Tombstone) (time.Duration, error) {
	why := endReason(refused, ended)
	if refused == nil && (ended == nil || ended.How == spool.EndedByLapse) {
		if on, err := a.continueUnderExtension(ctx, e, g); on || err != nil {
			return a.terminateBeforeEnd(a.Clock.Moment(), stem, e), err
		}
	} else if wait, err := a.terminateNow(stem, e, why); wait > 0 || err != nil {
		return wait, err
	}
	if err := a.endGrant(ctx, stem, e); err != nil {
		return 0, fmt.Errorf("%s, %w", why, err)
	}
	a.Log.Info("grant ended", "grant", stem.Grant(), "why", why, "sessions", len(e.Termination.Sessions), "processes",
		len(e.Termination.Processes))
	e.Present, e.TimersFor, e.Withheld = false, 0, false
	a.reportEndOnce(stem, e)
	a.observer.GrantClosed(stem)
	e.Termination = ledger.Termination{}
	return longPause, nil
}

func endReason(refused error, ended *spool.Tombstone) string {
	switch {
	case ended != nil && ended.How != spool.EndedByLapse:
		return "ended by " + string(ended.How)
	case refused != nil:
		return refused.Error()
	default:
		return "its window is over"
	}
}

// withhold ends what runs under a grant whose role does not go on while there is a way past the grants. What runs as
// its extension ends with the grants that lapsed. The grant itself is not over, so its record stays: when it opens
// again, its window is no longer than it was.
func (a *Agent) withhold(ctx context.Context, stem broker.Stem, e *ledger.Entry, why error) error {
	if err := a.endAllButRecord(ctx, stem, e); err != nil {
		return fmt.Errorf("withheld, %w", err)
	}
	e.Withheld, e.TimersFor = true, 0
	a.Log.Warn("grant withheld, and what ran under it ended", "grant", stem.Grant(), "why", why)
	return nil
}

// endGrant removes everything of a grant from the machine: its sudo rules, so that nothing more starts, its sessions in
// other grants' units, its own unit with all processes in it, the timers, and last the record. The loop calls it again
// until it returns nil.
func (a *Agent) endGrant(ctx context.Context, stem broker.Stem, e *ledger.Entry) error {
	err := a.endAllButRecord(ctx, stem, e)
	a.removeSocketDir(stem)
	return errors.Join(err, atomicfile.Remove(a.recordPath(stem)))
}

// endAllButRecord does what endGrant does, but leaves the record.
func (a *Agent) endAllButRecord(ctx context.Context, stem broker.Stem, e *ledger.Entry) error {
	err := a.stopStarts(stem, e)
	e.Termination.Count(a.sessionCgroups(stem))
	return errors.Join(
		err,
		a.leaveGroups(ctx, stem, e),
		a.endSessions(ctx, stem),
		a.Units.Close(ctx, stem),
		groups.Run(ctx, a.groups.KillCommand(e.Member)),
	)
}

// endSessions kills the sessions that belong to a grant but live in the unit of another.
func (a *Agent) endSessions(ctx context.Context, stem broker.Stem) error {
	cgroups := map[string]system.Cgroup{}
	for _, s := range a.sessions.OfGrant(stem) {
		if s.Stem == stem {
			continue
		}
		cgroup, exists := a.cgroupOf(s.Stem)
		if !exists {
			continue
		}
		a.Log.Info("session ended with one of its grants", "session", s.Name(), "grant", stem.Grant(), "in",
			s.Stem.Unit())
		cgroups[s.Name()] = cgroup.Child(s.Name())
	}
	return killAll(ctx, cgroups)
}

// cgroupOf returns the cgroup of a grant's unit: also for a grant that this agent has not opened again, or may not
// open.
func (a *Agent) cgroupOf(stem broker.Stem) (system.Cgroup, bool) {
	a.Ledger.RLock()
	e := a.Ledger.Entries[stem]
	a.Ledger.RUnlock()
	if e != nil {
		e.Gate.RLock()
		defer e.Gate.RUnlock()
		if e.Opened != nil {
			return e.Opened.Cgroup, true
		}
	}
	return a.Units.Cgroup(stem)
}

// removeEndedSessions forgets sessions without a process, and reports the end of those that had begun.
func (a *Agent) removeEndedSessions() {
	for _, s := range a.sessions.Filter(func(sessions.Session) bool { return true }) {
		cgroup, exists := a.cgroupOf(s.Stem)
		if exists && !cgroup.Child(s.Name()).Remove() || s.Connected {
			continue
		}
		if last, unreported := a.sessions.Remove(s.N); unreported {
			a.observer.SessionClosed(last)
		}
	}
}

// closeSession reports a session's end, once. The session stays known until no process lives in it: what `sudo -b` left
// must end with the session's grants.
func (a *Agent) closeSession(n uint64) {
	if s, unreported := a.sessions.MarkClosed(n); unreported {
		a.observer.SessionClosed(s)
	}
}

// UnitsWithSessions returns the cgroups of the grants in whose units sessions run.
func (a *Agent) UnitsWithSessions() map[broker.Stem]system.Cgroup {
	units := map[broker.Stem]system.Cgroup{}
	for _, s := range a.sessions.Filter(func(sessions.Session) bool { return true }) {
		if cgroup, exists := a.cgroupOf(s.Stem); exists {
			units[s.Stem] = cgroup
		}
	}
	return units
}
