package agent

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// What runs under a grant gets a warning before it is killed: a line on its terminals, then SIGHUP as on a lost
// connection, then SIGTERM, and SIGKILL in the end. Nothing new starts meanwhile. When a window ends by itself, this
// happens before its end, because the timers kill at once.

const (
	// grace is how long a termination lasts: to the kill, or to the window's end.
	grace = 500 * time.Millisecond
	// hangUpAfter leaves a moment for the line on the terminal, terminateAfter for shells to write their history.
	hangUpAfter, terminateAfter = 50 * time.Millisecond, 200 * time.Millisecond
	// recheckPause is how often the loop looks meanwhile whether all have gone.
	recheckPause = 20 * time.Millisecond
)

// sessionCgroups returns the cgroups of a grant's sessions by session name: in its own unit, and in those of grants
// that end before it.
func (a *Agent) sessionCgroups(stem broker.Stem) map[string]system.Cgroup {
	found := map[string]system.Cgroup{}
	if cgroup, exists := a.cgroupOf(stem); exists {
		for _, name := range cgroup.SessionNames() {
			found[name] = cgroup.Child(name)
		}
	}
	for _, s := range a.sessions.OfGrant(stem) {
		if cgroup, exists := a.cgroupOf(s.Stem); exists {
			found[s.Name()] = cgroup.Child(s.Name())
		}
	}
	return found
}

// terminateSessions takes the next step of a termination of which left remains, and returns how long until the step
// after it: 0 when no process is left, or no time.
func (a *Agent) terminateSessions(stem broker.Stem, t *ledger.Termination, left time.Duration,
	why string) time.Duration {
	return a.terminateCgroups(a.sessionCgroups(stem), t, left, fmt.Sprintf("%s ends now: %s", stem.Grant(), why))
}

// terminateCgroups does the same for cgroups by their sessions' names, and writes line on their terminals.
func (a *Agent) terminateCgroups(sessions map[string]system.Cgroup, t *ledger.Termination, left time.Duration,
	line string) time.Duration {
	alive := t.Count(sessions)
	if len(alive) == 0 || left <= 0 {
		return 0
	}
	if !t.Announced {
		t.Announced = true
		a.terminals.Notify(alive, "pim-ssh: "+line)
	}
	elapsed := grace - left
	if elapsed >= hangUpAfter && !t.HungUp {
		t.HungUp = true
		signal(alive, unix.SIGHUP, func(p system.Stat) bool { return p.Terminal != 0 })
	}
	if elapsed >= terminateAfter && !t.Terminated {
		t.Terminated = true
		signal(alive, unix.SIGTERM, func(system.Stat) bool { return true })
	}
	return min(left, recheckPause)
}

// maxSignalled is how many processes of a session get a signal before the kill. Further processes are killed without
// one, so that no end waits for thousands of processes.
const maxSignalled = 1000

// signal sends a signal to the processes that fit, and wakes those that were stopped.
func signal(cgroups []system.Cgroup, s unix.Signal, fits func(system.Stat) bool) {
	for _, p := range cgroups {
		var asked []int
		pids, _ := p.PIDs() // what cannot be read is killed
		for _, pid := range pids[:min(len(pids), maxSignalled)] {
			if m, err := system.ReadStat(pid); err == nil && fits(m) {
				asked = append(asked, pid)
			}
		}
		p.Signal(asked, s, unix.SIGCONT)
	}
}

// terminateBeforeEnd terminates the sessions of a grant whose window is about to end, before the timers kill them. It
// returns how long until the next step.
func (a *Agent) terminateBeforeEnd(m clock.Moment, stem broker.Stem, e *ledger.Entry) time.Duration {
	if !e.Present || e.Last.Wall == 0 {
		return longPause
	}
	left := m.Remaining(e.Last)
	switch {
	case left > grace:
		e.Termination = ledger.Termination{}
		return left - grace
	case left <= 0:
		return shortPause // the timers are at work
	}
	_ = a.terminateSessions(stem, &e.Termination, left, "its window is over")
	return min(left, recheckPause)
}

// terminateNow terminates the sessions of a grant that was ended early. Nothing starts under it any more. It returns
// how long until the next step; 0 when the kill is due.
func (a *Agent) terminateNow(stem broker.Stem, e *ledger.Entry, why string) (time.Duration, error) {
	err := a.stopStarts(stem, e)
	if e.Termination.Kill == 0 {
		e.Termination = ledger.Termination{Kill: a.Clock.Boot() + min(grace, max(0, a.Clock.Remaining(e.Last)))}
	}
	left := a.terminateSessions(stem, &e.Termination, e.Termination.Kill-a.Clock.Boot(), why)
	return left, err
}
