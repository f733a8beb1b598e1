package expiry

import (
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// A grant's processes are ended in steps: a message on their terminals, then SIGHUP as on a lost connection, then
// SIGTERM, and finally SIGKILL. Nothing new may start meanwhile. When a grant expires normally, these steps run just
// before the expiry time, because the timers kill without warning.
const (
	// Grace is how long all these steps take, from the message on the terminals to SIGKILL.
	Grace = 500 * time.Millisecond
	// HangUpAfter is the delay from the message to SIGHUP, which lets the message reach the terminal. TerminateAfter is
	// the delay from the message to SIGTERM, which lets shells save their history.
	HangUpAfter, TerminateAfter = 50 * time.Millisecond, 200 * time.Millisecond
	// RecheckPause is how often the agent checks, during a termination, whether all processes have exited.
	RecheckPause = 20 * time.Millisecond
	// maxSignalled limits how many processes of a session are signalled before the kill. The rest are killed without
	// warning, so that thousands of processes cannot delay a grant's end.
	maxSignalled = 1000
)

// Termination tracks the progress of ending a set of sessions, and the processes that were found in them.
type Termination struct {
	// KillAt is the CLOCK_BOOTTIME time of the kill. It is 0 before the termination begins, or if systemd's timers will
	// do the kill.
	KillAt                        time.Duration
	Daemons                       []system.Stat // the background processes when the termination began
	Outside                       []system.Stat // the processes outside the sessions that had the grant's groups then
	IsNoted                       bool          // the agent has looked at what it is about to kill
	announced, hungUp, terminated bool
	sessions                      map[string]bool // the sessions in which processes were found
	processes                     map[int]bool
}

// Found returns the number of non-empty sessions, and of processes, that were seen during the termination.
func (t *Termination) Found() (sessions, processes int) { return len(t.sessions), len(t.processes) }

// Count adds the sessions' current processes to the totals, and returns the cgroups that are not empty.
func (t *Termination) Count(sessions map[string]system.Cgroup) (alive []system.Cgroup) {
	if t.sessions == nil {
		t.sessions = map[string]bool{}
		t.processes = map[int]bool{}
	}

	for name, cgroup := range sessions {
		pids, _ := cgroup.PIDs() // the final kill lists the processes again, and reports any error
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

// Step advances the termination, given the time left until SIGKILL. The first call runs announce to warn the users.
// SIGHUP and SIGTERM are sent when they are due. It returns how long to wait before the next call, or 0 if all
// processes have exited or the time is up.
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

// signal sends s to the processes that match the fits predicate, followed by SIGCONT in case they are stopped.
func signal(cgroups []system.Cgroup, s unix.Signal, fits func(system.Stat) bool) {
	for _, cgroup := range cgroups {
		var chosen []int
		pids, _ := cgroup.PIDs() // processes that cannot be listed now are still killed later
		for _, pid := range pids[:min(len(pids), maxSignalled)] {
			if stat, err := system.ReadStat(pid); err == nil && fits(stat) {
				chosen = append(chosen, pid)
			}
		}
		cgroup.Signal(chosen, s, unix.SIGCONT)
	}
}
