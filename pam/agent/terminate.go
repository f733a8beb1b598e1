package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/pam/clock"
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
	// maxSignalled is how many processes of a session get a signal before the kill. Further processes are killed
	// without one, so that no end waits for thousands of processes.
	maxSignalled = 1000
)

// termination is the progress of ending some sessions, and what was found in them.
type termination struct {
	killAt                        time.Duration // boottime; 0 before it has begun, and when the window's timers kill
	announced, hungUp, terminated bool
	sessions                      map[string]bool // those in which processes were found
	processes                     map[int]bool
}

// count adds the processes in the cgroups of sessions, and returns the cgroups that have some.
func (t *termination) count(sessions map[string]system.Cgroup) (alive []system.Cgroup) {
	if t.sessions == nil {
		t.sessions, t.processes = map[string]bool{}, map[int]bool{}
	}
	for name, cgroup := range sessions {
		pids, _ := cgroup.PIDs() // the kill lists them again, and reports what cannot be read
		if len(pids) == 0 {
			continue
		}
		alive, t.sessions[name] = append(alive, cgroup), true
		for _, pid := range pids {
			t.processes[pid] = true
		}
	}
	return alive
}

// terminateBeforeEnd terminates the sessions of a grant whose window is about to end, before the timers kill them. It
// returns how long until the next step.
func (a *Agent) terminateBeforeEnd(m clock.Moment, w *window) time.Duration {
	if !w.onMachine || w.sessionsEnd.Wall == 0 {
		return longPause
	}
	left := m.Remaining(w.sessionsEnd)
	switch {
	case left > grace:
		w.termination = termination{}
		return left - grace
	case left <= 0:
		return shortPause // the timers are at work
	}
	a.terminate(a.sessionCgroups(w.stem), &w.termination, left, fmt.Sprintf("%s ends now: the grant has expired", w.stem.Grant()))
	return min(left, recheckPause)
}

// terminateNow terminates the sessions of a grant that was ended early. Nothing starts under it any more. It returns
// how long until the next step; 0 when the kill is due.
func (a *Agent) terminateNow(w *window, why string) (time.Duration, error) {
	err := a.stopStarts(w)
	if w.termination.killAt == 0 {
		w.termination = termination{killAt: a.clock.Boot() + min(grace, max(0, a.clock.Remaining(w.sessionsEnd)))}
	}
	left := w.termination.killAt - a.clock.Boot()
	return a.terminate(a.sessionCgroups(w.stem), &w.termination, left, fmt.Sprintf("%s ends now: %s", w.stem.Grant(), why)), err
}

// terminate takes the next step of a termination of which left remains; the first writes line on the terminals. It
// returns how long until the step after it: 0 when no process is left, or no time.
func (a *Agent) terminate(sessions map[string]system.Cgroup, t *termination, left time.Duration, line string) time.Duration {
	alive := t.count(sessions)
	if len(alive) == 0 || left <= 0 {
		return 0
	}
	if !t.announced {
		t.announced = true
		a.terminals.notify(alive, "pim-ssh: "+line)
	}
	elapsed := grace - left
	if elapsed >= hangUpAfter && !t.hungUp {
		t.hungUp = true
		signal(alive, unix.SIGHUP, func(p system.Stat) bool { return p.Terminal != 0 })
	}
	if elapsed >= terminateAfter && !t.terminated {
		t.terminated = true
		signal(alive, unix.SIGTERM, func(system.Stat) bool { return true })
	}
	return min(left, recheckPause)
}

// sessionCgroups returns the cgroups of a grant's sessions by session name: in its own unit, and in those of grants
// that end before it.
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

// signal sends a signal to the processes that fit, and wakes those that were stopped.
func signal(cgroups []system.Cgroup, s unix.Signal, fits func(system.Stat) bool) {
	for _, cgroup := range cgroups {
		var chosen []int
		pids, _ := cgroup.PIDs() // what cannot be read is killed
		for _, pid := range pids[:min(len(pids), maxSignalled)] {
			if stat, err := system.ReadStat(pid); err == nil && fits(stat) {
				chosen = append(chosen, pid)
			}
		}
		cgroup.Signal(chosen, s, unix.SIGCONT)
	}
}

// killAll kills every process in the cgroups. It gives up after twice the grace, so that a process that does not die
// delays no other end for long.
func killAll(ctx context.Context, cgroups map[string]system.Cgroup) error {
	ctx, cancel := context.WithTimeout(ctx, 2*grace)
	defer cancel()
	var errs []error
	for _, cgroup := range cgroups {
		errs = append(errs, cgroup.Kill(ctx))
	}
	return errors.Join(errs...)
}
