package agent

import "pim-ssh/pam/system"

// finishStart reports and saves a new session, and prepares a cgroup for the next. It runs after the answer is sent, so
// that the login or sudo run does not wait for it.
func (a *Agent) finishStart(w *window, s system.Session, p *system.Peer) {
	start := uint64(0)
	if !s.IsPending() {
		a.observer.SessionOpened(s)
		if process, err := p.Process(); err == nil {
			start = process.Start
		}
	}
	a.noteIfBlind()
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

// removeEndedSessions removes the sessions that have no processes left. It reports the end of each, unless that was
// already reported or the session never ran a command.
func (a *Agent) removeEndedSessions() {
	for _, s := range a.sessions.list() {
		cgroup, exists := a.cgroupOf(s.Stem)
		if (exists && !cgroup.Child(s.Name()).Remove()) || s.Connected {
			continue
		}
		a.callClients(a.clients.Drain) // an event can be blamed on a session only while that is registered
		if last, unreported := a.sessions.remove(s.N); unreported {
			a.observer.SessionClosed(last)
		}
	}
}
