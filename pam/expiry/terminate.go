package expiry

import (
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// What runs under a grant gets a warning before it is killed: a line on its terminals, then SIGHUP as on a lost
// connection, then SIGTERM, and SIGKILL in the end. Nothing new starts meanwhile. When a window ends by itself, this
// happens before its end, because the timers kill at once.
const (
	// Grace is how long a termination lasts: to the kill, or to the window's end.
	Grace = 500 * time.Millisecond
	// HangUpAfter leaves a moment for the line on the terminal, TerminateAfter for shells to write their history.
	HangUpAfter, TerminateAfter = 50 * time.Millisecond, 200 * time.Millisecond
	// RecheckPause is how often the loop looks meanwhile whether all have gone.
	RecheckPause = 20 * time.Millisecond
	// maxSignalled is how many processes of a session get a signal before the kill. Further processes are killed
	// without one, so that no end waits for thousands of processes.
	maxSignalled = 1000
)

// Termination is the progress of ending some sessions, and what was found in them.
type Termination struct {
	KillAt                        time.Duration // boottime; 0 before it has begun, and when the window's timers kill
	Daemons                       []system.Stat // what ran in the background when it began
	announced, hungUp, terminated bool
	sessions                      map[string]bool // those in which processes were found
	processes                     map[int]bool
}

// Found returns how many sessions had processes, and how many processes there were.
func (t *Termination) Found() (sessions, processes int) { return len(t.sessions), len(t.processes) }

// Count adds the processes in the cgroups of sessions, and returns the cgroups that have some.
func (t *Termination) Count(sessions map[string]system.Cgroup) (alive []system.Cgroup) {
	if t.sessions == nil {
		t.sessions = map[string]bool{}
		t.processes = map[int]bool{}
	}
	for name, cgroup := range sessions {
		pids, _ := cgroup.PIDs() // the kill lists them again, and reports what cannot be read
		if len(pids) == 0 {
			continue
		}
		alive = append(alive, cgroup)
		t.sessions[name] = true
		for _, pid := range pids {
			t.processes[pid] = true
		}
	}
	return alive
}

// Step takes the next step when left remains until the kill; the first step calls announce. It
// returns how long until the step after it: 0 when no process is left, or no time.
func (t *Termination) Step(sessions map[string]system.Cgroup, left time.Duration, announce func([]system.Cgroup)) time.Duration {
	alive := t.Count(sessions)
	if len(alive) == 0 || left <= 0 {
		return 0
	}
	if !t.announced {
		t.announced = true
		announce(alive)
	}
	elapsed := Grace - left
	if elapsed >= HangUpAfter && !t.hungUp {
		t.hungUp = true
		signal(alive, unix.SIGHUP, func(p system.Stat) bool { return p.Terminal != 0 })
	}
	if elapsed >= TerminateAfter && !t.terminated {
		t.terminated = true
		signal(alive, unix.SIGTERM, func(system.Stat) bool { return true })
	}
	return min(left, RecheckPause)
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
