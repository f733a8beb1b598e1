package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/system"
)

// An extension is a separate grant, requested and approved like any other. Sessions of the original grant continue
// until the extension ends. Sessions that start after the original has expired belong only to the extension. The
// original's timers are moved to the later end in advance, so the agent need not be running when the original expires.

const (
	// maxUnitLife is the longest that a grant's systemd unit can last, however often the grant is extended. The unit's
	// sessions end then. There has to be a limit, because RuntimeMaxSec cannot be changed once a unit has started. The
	// ledger keeps expired grants for longer than this.
	maxUnitLife = 4 * policy.MaxWindow
	// idleUnitLife is how long after an extended grant expires its systemd unit is removed, if no sessions run in it.
	// Otherwise each grant in a series of short extensions would keep a unit and two timers until the last one ends.
	idleUnitLife = time.Minute
)

// sessionsEnd returns when a grant's sessions must end, and the extension that sets that time. Without an extension it
// returns the grant's own end and nil.
func (a *Agent) sessionsEnd(s ledger.Snapshot, g broker.Grant, end clock.Deadline) (clock.Deadline, *broker.Grant) {
	extension := a.lastExtension(s, g)
	if extension == nil {
		return end, nil
	}

	last, err := a.deadlineOf(*extension)
	if err != nil {
		a.log.Error("cannot use an extension; sessions end when the original grant expires", "grant", g.ID, "extension", extension.ID, "error", err)
		return end, nil
	}

	if latest := g.From.Add(maxUnitLife); last.Wall > latest {
		last.Boot -= last.Wall.Sub(latest).Std()
		last.Wall = latest
	}
	return last, extension
}

// lastExtension returns the direct or indirect extension of g that ends last, or nil if there is none. Each extension
// ends later than the grant it extends, so the recursion terminates.
func (a *Agent) lastExtension(s ledger.Snapshot, g broker.Grant) (best *broker.Grant) {
	for _, stem := range a.loop.extensions[g.ID] {
		next, known := a.ledger.Lookup(stem)
		if !known || !next.IsExtensionOf(g, s.Host) {
			continue
		}

		// Skip an extension that the host would refuse now, but only if it has not been set up yet. An extension that
		// is already set up is like a running session: it continues even while new sessions are refused.
		hasLapsed := next.Tombstone != nil
		if !hasLapsed && !a.windows.of(stem).onMachine &&
			(s.MayExtend(next.Grant) != nil || a.ledger.CheckSigners(stem) != nil) {
			continue
		}

		last := a.lastExtension(s, next.Grant)
		if last == nil && !hasLapsed {
			last = &next.Grant
		}
		if last != nil && (best == nil || last.Until > best.Until) {
			best = last
		}
	}
	return best
}

// setSessionsEnd records when the grant's sessions must end, and the extension that sets that time, if any.
func (w *window) setSessionsEnd(end clock.Deadline, extension *broker.Grant) {
	w.sessionsEnd = end
	w.extension = ""
	if extension != nil {
		w.extension = extension.ID
	}
	if w.open != nil {
		open := *w.open
		open.sessionsEnd = end
		w.setOpen(&open)
	}
}

// saveExtension saves an extension's deadline to its window file in /run, even if the extension has not started yet. It
// does nothing if extension is nil.
func (a *Agent) saveExtension(extension *broker.Grant) error {
	if extension == nil {
		return nil
	}
	w := a.windows.of(extension.Stem)
	if w.onMachine {
		return nil
	}

	end, err := a.deadlineOf(*extension)
	if err != nil {
		return err
	}
	w.end = end
	w.sessionsEnd = end
	if err := a.saveWindowFile(w, *extension); err != nil {
		return err
	}
	// Set onMachine only once the file is saved, because it makes later calls return early. Otherwise a retry after a
	// failed save would report success, and the timers would be extended without the file.
	w.onMachine = true
	return nil
}

// continueUnderExtension keeps an expired grant's sessions running if an extension covers them, and reports whether it
// does. No new session can start under the expired grant.
func (a *Agent) continueUnderExtension(ctx context.Context, w *window, g broker.Grant) (bool, error) {
	sessionsEnd, extension := a.sessionsEnd(a.Snapshot(), g, w.end)
	if extension == nil || a.clock.Remaining(sessionsEnd) <= 0 {
		return false, nil
	}
	if w.open == nil && a.clock.Remaining(w.end) < -idleUnitLife && len(a.sessions.ofGrant(w.stem)) == 0 {
		return false, nil
	}

	if w.open != nil {
		// Clear timersFor, so that the check below fails and the expired grant's sudo rules get removed. If removing
		// them fails, timersFor stays 0 and the next call tries again.
		w.timersFor = 0
		a.log.Info("grant expired; its sessions continue under the extension", "grant", g.ID, "extension", extension.ID,
			"until", sessionsEnd.Wall)
	}
	if w.timersFor == sessionsEnd.Wall {
		return true, nil
	}

	err := errors.Join(a.stopStarts(w), a.leaveGroups(ctx, w))
	if err == nil {
		err = a.config.RunSpace.Use(func() error {
			_, err := a.startUnit(ctx, w, g, sessionsEnd, extension)
			return err
		})
	}
	return true, err
}

// endContinuedSessions is called when the extension g ends early. Earlier grants may have expired while g kept their
// sessions running, in those grants' own units. It ends those sessions, and reports whether that succeeded. The host
// must not confirm that g has ended while any of them remain.
func (a *Agent) endContinuedSessions(ctx context.Context, s ledger.Snapshot, g ledger.Grant) (isDone bool) {
	isDone = true
	for g.Extends != "" {
		w := a.windows.find(g.Extends.Stem())
		g, _ = a.ledger.Lookup(g.Extends.Stem())
		if w != nil && w.onMachine && !g.EndedEarly() {
			a.endIfOver(ctx, s, w)
			isDone = isDone && w.failedEnds == 0 && w.termination.KillAt == 0
		}
	}
	return isDone
}

// HasLostExtension reports whether an expired grant's sessions are being killed, because its extensions have ended too.
func (a *Agent) HasLostExtension(stem broker.Stem) bool {
	w := a.windows.find(stem)
	return w != nil && w.hasLostExtension.Load()
}

// moveSessions handles the sessions that belong to both this grant and others. It moves each into the systemd unit of
// whichever of its grants now ends first. That unit's timers then end the session on time, even if the agent is down.
func (a *Agent) moveSessions(stem broker.Stem) error {
	for _, s := range a.sessions.ofGrant(stem) {
		first := a.firstToEnd(s)
		if first == s.Stem {
			continue
		}

		from, fromExists := a.cgroupOf(s.Stem)
		to, toExists := a.cgroupOf(first)
		if !fromExists || !toExists {
			return fmt.Errorf("cannot move session %s to the unit of %s: the old or the new unit is missing", s.Name(), first.Grant())
		}
		if err := from.Child(s.Name()).MoveAllTo(to.Child(s.Name())); err != nil {
			return fmt.Errorf("cannot move session %s to the unit of %s: %w", s.Name(), first.Grant(), err)
		}

		a.log.Info("moved a session to the unit of the grant that now expires first", "session", s.Name(), "from", s.Stem.Grant(), "to", first.Grant())
		if err := a.sessions.update(s.N, func(s *system.Session) { s.Stem = first }); err != nil {
			return err
		}
		from.Child(s.Name()).Remove()
	}
	return nil
}

// firstToEnd returns the session's grant that ends first. On a tie it returns the grant whose unit the session is in.
func (a *Agent) firstToEnd(s system.Session) broker.Stem {
	first := s.Stem
	least := time.Duration(0)
	if w := a.windows.find(s.Stem); w != nil && w.onMachine {
		least = a.clock.Remaining(w.sessionsEnd)
	}

	for _, stem := range s.Grants {
		g, _ := a.ledger.Lookup(stem)
		w := a.windows.find(stem)
		if w == nil || !w.onMachine || g.EndedEarly() {
			continue // skip a grant that has ended or is not set up; its cleanup kills the session in whichever unit it runs
		}
		if left := a.clock.Remaining(w.sessionsEnd); left < least {
			first = stem
			least = left
		}
	}
	return first
}
