package agent

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// moveIntoUnit starts a session: it puts the asking process into the unit of that one of its grants which ends first.
// The gates of all are held over the move, so that none can end between the last look and the session's being known,
// and the caller is looked at once more after it.
func (a *Agent) moveIntoUnit(grants []ledger.Grant, s system.Session, p *system.Peer) verdict {
	if !a.IsEnforcing() {
		return verdict{allow: true} // an observing host moves nobody
	}
	if s.Caller != "" && a.Policy().Recordings != nil {
		s.Record = a.recordingOfSudo(s.Caller, grants)
	}
	if err := a.checkRecording(&s); err != nil {
		demands := slices.IndexFunc(grants, func(g ledger.Grant) bool { return g.Record == s.Record })
		return deny(err, "").under(grants[max(0, demands)].Stem)
	}
	var held []*window
	for _, g := range grants {
		held, s.Grants = append(held, cmp.Or(a.windows.find(g.Stem), &window{stem: g.Stem})), append(s.Grants, g.Stem)
	}
	for _, w := range held { // the loop alone locks them for writing, one at a time: no two of us wait for each other
		w.gate.RLock()
		defer w.gate.RUnlock()
	}
	now := a.clock.Moment()
	for _, w := range held {
		if w.open == nil || now.Remaining(w.open.end) <= 0 {
			return deny(fmt.Errorf("grant %s has just ended: try again", w.stem.Grant()), "").under(w.stem)
		}
	}
	first := slices.MinFunc(held, func(x, y *window) int {
		return cmp.Compare(now.Remaining(x.open.sessionsEnd), now.Remaining(y.open.sessionsEnd))
	})
	s.Stem, s.Opened, s.Asked = first.stem, now.Now(), now.Wall.UnixNano()
	s, err := a.sessions.start(s, first.open.cgroup)
	if errors.Is(err, syscall.ENODEV) { // the unit was restarted, which removed the prepared cgroups
		a.sessions.dropPrepared(s.Stem)
		s, err = a.sessions.start(s, first.open.cgroup)
	}
	a.lastMove.Store(int64(now.Boot))
	if err == nil {
		err = p.CheckAlive()
	}
	if err != nil {
		a.sessions.markDisconnected(s.N)
		return deny(fmt.Errorf("cannot move the process into the unit of grant %s: %w", first.stem.Grant(), err), "").under(first.stem)
	}
	return verdict{allow: true, left: now.Remaining(first.open.sessionsEnd), grant: first.stem, started: s,
		afterAnswer: func() { a.finishStart(first, s, p) }}
}

// finishStart does what is left of a start once its answer is given: the answer must not wait for it, and only a later
// agent needs it.
func (a *Agent) finishStart(w *window, s system.Session, p *system.Peer) {
	start := uint64(0)
	if !s.IsPending() {
		a.observer.SessionOpened(s)
		if process, err := p.Process(); err == nil {
			start = process.Start
		}
	}
	if err := a.sessions.finishStart(s, start); err != nil {
		a.logUnsavedSession(s, err)
	}
	w.gate.RLock()
	defer w.gate.RUnlock()
	if w.open == nil {
		return
	}
	if err := a.sessions.prepare(w.stem, w.open.cgroup); err != nil {
		a.log.Warn("cannot prepare a cgroup for the next session", "grant", w.stem.Grant(), "error", err)
	}
}

// removeEndedSessions forgets sessions without a process, and reports the end of those that had begun.
func (a *Agent) removeEndedSessions() {
	for _, s := range a.sessions.list() {
		cgroup, exists := a.cgroupOf(s.Stem)
		if exists && !cgroup.Child(s.Name()).Remove() || s.Connected {
			continue
		}
		if last, unreported := a.sessions.remove(s.N); unreported {
			a.observer.SessionClosed(last)
		}
	}
}
