package agent

import (
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// terminateBeforeEnd ends a grant's sessions gracefully just before the grant expires, because systemd's timers would
// kill them without warning. It returns how long to wait before calling it again.
func (a *Agent) terminateBeforeEnd(m clock.Moment, w *window) time.Duration {
	if !w.onMachine || w.sessionsEnd.Wall == 0 {
		return longPause
	}
	left := m.Remaining(w.sessionsEnd)
	switch {
	case left > expiry.Grace:
		w.termination = expiry.Termination{}
		return left - expiry.Grace
	case left <= 0:
		return shortPause // the time is up, and systemd's timers kill whatever is left
	}
	a.noteVictims(w)
	a.terminate(a.sessionCgroups(w.stem), &w.termination, left, fmt.Sprintf("%s ends now: the grant has expired", w.stem.Grant()))
	return min(left, expiry.RecheckPause)
}

// terminateNow terminates the sessions of a grant that was ended early, and prevents new ones. It returns the time
// until the next step, or 0 when the remaining processes must be killed.
func (a *Agent) terminateNow(w *window, why string) time.Duration {
	_ = a.stopStarts(w) // failing to remove the sudo rules must not delay the kill; endGrant retries that and reports the error
	if w.termination.KillAt == 0 {
		w.termination = expiry.Termination{KillAt: a.clock.Boot() + min(expiry.Grace, max(0, a.clock.Remaining(w.sessionsEnd)))}
	}
	a.noteVictims(w)
	left := w.termination.KillAt - a.clock.Boot()
	return a.terminate(a.sessionCgroups(w.stem), &w.termination, left, fmt.Sprintf("%s ends now: %s", w.stem.Grant(), why))
}

// terminate runs the next step of a termination. The first step writes line to the sessions' terminals.
func (a *Agent) terminate(sessions map[string]system.Cgroup, t *expiry.Termination, left time.Duration, line string) time.Duration {
	return t.Step(sessions, left, func(alive []system.Cgroup) {
		a.terminals.Notify(alive, "pim-ssh: "+line)
		t.Daemons = a.daemonsAtEnd(sessions)
	})
}

// sessionCgroups returns the cgroups of a grant's sessions, by session name. It includes sessions that run in the unit
// of another grant that ends sooner.
func (a *Agent) sessionCgroups(stem broker.Stem) map[string]system.Cgroup {
	found := map[string]system.Cgroup{}
	if cgroup, exists := a.cgroupOf(stem); exists {
		for _, name := range cgroup.SessionNames() {
			found[name] = cgroup.Child(name)
		}
	}
	for _, s := range a.sessions.ofGrant(stem) {
		if cgroup, exists := a.cgroupOf(s.Stem); exists {
			found[s.Name()] = cgroup.Child(s.Name())
		}
	}
	return found
}
