package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/system"
)

// An extension is a grant of its own, requested and approved like any other. What runs under the grant that it extends
// goes on until the extension's end; what starts after the old grant's end starts under the extension alone. The old
// grant's timers are set to the later end while both windows lie ahead, so that no agent need live at the moment in
// which the windows meet.

// extensionOf returns the grant whose window ends what runs under g: the one that lasts longest among its extensions
// and theirs. It returns an empty view when there is none. Each extension ends later than the grant it extends, so the
// recursion ends.
func (a *Agent) extensionOf(s ledger.Snapshot, g broker.Grant) ledger.View {
	var best ledger.View
	for _, e := range a.extending[g.ID] {
		a.Ledger.RLock()
		fits, ended, link := e.IsExtensionOf(g, s.Host), e.Ended != nil,
			ledger.View{Entry: e, Grant: e.Grant, Certified: e.Whole}
		a.Ledger.RUnlock()
		if !fits || !ended && s.MayExtend(e, link.Grant) != nil {
			continue
		}
		last := a.extensionOf(s, link.Grant)
		if last.Entry == nil && !ended {
			last = link
		}
		if last.Entry != nil && last.Until > best.Until {
			best = last
		}
	}
	return best
}

// sessionsEnd returns when what runs under a grant must end, and the extension whose window decides that. Without an
// extension it returns the grant's own end and an empty view.
func (a *Agent) sessionsEnd(s ledger.Snapshot, g broker.Grant, end clock.Deadline) (clock.Deadline, ledger.View) {
	by := a.extensionOf(s, g)
	if by.Entry == nil {
		return end, by
	}
	last, err := a.deadlineOf(by.Grant)
	if err != nil {
		a.Log.Error("an extension that carries nothing", "grant", g.ID, "extension", by.ID, "error", err)
		return end, ledger.View{}
	}
	if latest := g.From.Add(maxUnitLife); last.Wall > latest {
		last.Wall, last.Boot = latest, last.Boot-last.Wall.Sub(latest).Std()
	}
	return last, by
}

// maxUnitLife is the longest that any unit lives, however often its grant is extended: systemd fixes a unit's own clock
// when it starts. It is shorter than what lapsed is remembered for.
const maxUnitLife = 4 * policy.MaxWindow

// maxLife returns what remains of maxUnitLife.
func (a *Agent) maxLife(g broker.Grant) time.Duration {
	return g.From.Add(maxUnitLife).Std().Sub(a.Clock.Wall())
}

// startUnit makes sure that what runs under a grant ends at last, which may be after the grant's own window. First it
// writes the extension's record, for an agent that restarts. Then it moves sessions that now end with another of their
// grants to that grant's unit. Then it starts the unit and its timers.
func (a *Agent) startUnit(ctx context.Context, e *ledger.Entry, g broker.Grant, last clock.Deadline,
	by ledger.View) (system.Cgroup, error) {
	if err := a.recordExtension(by); err != nil {
		return system.Cgroup{}, err
	}
	e.TimersFor, e.Last, e.Extension = 0, last, by.ID
	e.Gate.Lock()
	if e.Opened != nil {
		opened := *e.Opened
		opened.Last = last
		e.Opened = &opened
	}
	e.Gate.Unlock()
	if err := a.moveSessions(g.Stem); err != nil {
		return system.Cgroup{}, err
	}
	// The record outlives the timers: an agent that starts after them, under a clock set back, must know that the
	// window was over.
	cgroup, err := a.Units.Open(ctx, system.Window{Stem: g.Stem, Until: last.Wall, Remaining: a.Clock.Remaining(last),
		MaxLife:     a.maxLife(g),
		RemoveFiles: []string{a.sudoersPath(g.Stem)}, RemoveGroups: a.groups.RemoveCommand(g.Stem, e.Member),
		KillMembers: a.groups.KillCommand(e.Member)})
	if err == nil {
		e.TimersFor = last.Wall
	}
	return cgroup, err
}

// recordExtension writes the record of an extension's end, before the extension's own window may have begun.
func (a *Agent) recordExtension(v ledger.View) error {
	if v.Entry == nil || v.Present {
		return nil
	}
	end, err := a.deadlineOf(v.Grant)
	if err != nil {
		return err
	}
	v.Present, v.End, v.Last = true, end, end
	return a.writeRecord(v.Entry, v.Grant, end)
}

func (a *Agent) writeRecord(e *ledger.Entry, g broker.Grant, end clock.Deadline) error {
	r, err := json.Marshal(record{Grant: g.ID, Until: g.Until, BootID: a.BootID, Boottime: int64(end.Boot),
		Member: e.Member})
	if err != nil {
		return err
	}
	return atomicfile.Write(a.recordPath(g.Stem), r, 0o600)
}

// continueUnderExtension keeps what runs under a lapsed grant for as long as an extension carries it, and reports
// whether one does. Nothing starts under the lapsed grant any more.
func (a *Agent) continueUnderExtension(ctx context.Context, e *ledger.Entry, g broker.Grant) (bool, error) {
	last, by := a.sessionsEnd(a.Snapshot(), g, e.End)
	if by.Entry == nil || a.Clock.Remaining(last) <= 0 || a.hasNothingToCarry(e, g.Stem) {
		return false, nil
	}
	if e.Opened != nil {
		e.TimersFor = 0 // until its rules are gone
		a.Log.Info("grant lapsed; what runs goes on under its extension", "grant", g.ID, "extension", by.ID, "until",
			last.Wall)
	}
	if e.TimersFor == last.Wall {
		return true, nil
	}
	err := errors.Join(a.stopStarts(g.Stem, e), a.leaveGroups(ctx, g.Stem, e))
	if err == nil {
		_, err = a.startUnit(ctx, e, g, last, by)
	}
	return true, err
}

// stopStarts makes sure that nothing more starts under a grant. It removes the sudo rules, and notes them as removed,
// before the grant stops counting as open: so no run that these rules allowed is taken for another grant's.
func (a *Agent) stopStarts(stem broker.Stem, e *ledger.Entry) error {
	err := atomicfile.Remove(a.sudoersPath(stem))
	if e.Opened != nil {
		a.removedRules.add(e.Opened.As)
	}
	e.Gate.Lock()
	e.Opened = nil
	e.Gate.Unlock()
	a.openings.Remove(stem)
	a.sessions.DropPrepared(stem)
	return err
}

// moveSessions moves each session of a grant that belongs to several grants into the unit of the grant that ends first:
// that unit's timers end the session when no agent lives.
func (a *Agent) moveSessions(stem broker.Stem) error {
	for _, s := range a.sessions.OfGrant(stem) {
		first := a.firstToEnd(s)
		if first == s.Stem {
			continue
		}
		from, exists := a.cgroupOf(s.Stem)
		to, fits := a.cgroupOf(first)
		if !exists || !fits {
			return fmt.Errorf("session %s belongs into the unit of %s, and the units do not stand", s.Name(),
				first.Grant())
		}
		if err := from.Child(s.Name()).MoveAllTo(to.Child(s.Name())); err != nil {
			return fmt.Errorf("session %s to the unit of %s: %w", s.Name(), first.Grant(), err)
		}
		a.Log.Info("session moved to the grant that now ends first", "session", s.Name(), "from", s.Stem.Grant(), "to",
			first.Grant())
		if err := a.sessions.SetUnit(s.N, first); err != nil {
			return err
		}
		from.Child(s.Name()).Remove()
	}
	return nil
}

// firstToEnd returns which of a session's grants ends first; in doubt, the one whose unit it is in.
func (a *Agent) firstToEnd(s sessions.Session) broker.Stem {
	first, least := s.Stem, time.Duration(0)
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	if e := a.Ledger.Entries[s.Stem]; e != nil && e.Present {
		least = a.Clock.Remaining(e.Last)
	}
	for _, stem := range s.Grants {
		e := a.Ledger.Entries[stem]
		if e == nil || !e.Present || e.Ended != nil && e.Ended.How != spool.EndedByLapse {
			continue // its end ends the session too
		}
		if left := a.Clock.Remaining(e.Last); left < least {
			first, least = stem, left
		}
	}
	return first
}
