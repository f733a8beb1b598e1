package sealing

import (
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/daemons"
	"pim-ssh/pam/system"
)

// A process can keep running after its recorder has exited, as mosh-server, a detached tmux and a nohup job do. We call
// such a process a leftover. It stays in its session's cgroup, so the agent looks there before it reports a recording's
// final hash. If it finds leftovers, it marks the recording as having a gap. If recording is required and a leftover
// has a terminal, the agent also ends the session.

// How long after the end of a recording its processes may take to exit.
const (
	terminalWait = time.Second // shorter for a process with a terminal, because a user may be typing unrecorded
	leftoverWait = 5 * time.Second
)

const terminalOutlived = "a terminal outlived the session's recorder, as with mosh or a detached tmux"

// recorders holds the known recorder processes of one session.
type recorders struct {
	open      map[system.Process]bool // for each recorder process, whether its recording is still open
	unchecked []*chain                // ended recordings that have not been checked for leftover processes yet
}

// leftover is a process that keeps running in a recorded session although nothing records it any more, such as a
// detached tmux.
type leftover struct {
	system.Stat
	oldest uint64 // the start time of its topmost unrecorded ancestor, or its own if it has none
}

// hasTerminal reports whether the process is a session leader with a controlling terminal, like a shell in tmux. It
// returns false for a background job that only inherited a terminal.
func (l leftover) hasTerminal() bool { return l.Terminal != 0 && l.Session == l.PID }

// awaitsLeftoverCheck reports whether a recording has ended, but has not been checked yet for processes that outlived
// its recorder. Its final hash is not reported until then.
func (c *chain) awaitsLeftoverCheck() bool { return c.IsComplete && !c.isChecked && !c.Anchored.Last }

// watchRunningSessions schedules a check for unrecorded processes in the sessions that were already running when the
// agent started. A program such as tmux may have outlived its recorder while the agent was down.
func (s *Sealer) watchRunningSessions() {
	for _, session := range s.agent.Sessions() {
		if session.Record != policy.RecordNone && session.Unrecorded == "" {
			s.withLeftovers[session.N] = true
			s.wake.Set()
		}
	}
}

// checkLeftovers checks for processes that outlived their recorder. It keeps checking a session while such processes
// exist, because they may open a terminal later. It reports whether another tick is needed.
func (s *Sealer) checkLeftovers() (more bool) {
	bySession := s.recordersToCheck()
	clear(s.withLeftovers)
	if len(bySession) == 0 {
		return false
	}

	units := s.agent.UnitsWithSessions()
	for _, session := range s.agent.Sessions() {
		r := bySession[session.N]
		unit := units[session.Stem]
		if r == nil || s.recipients() == nil {
			continue
		}
		if left := r.leftoversIn(session, unit.Child(session.Name())); len(left) > 0 {
			delete(bySession, session.N)
			if s.handleLeftovers(session, r.unchecked, left) {
				s.withLeftovers[session.N] = true
			}
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range bySession {
		for _, c := range r.unchecked {
			c.isChecked = true
		}
	}
	return len(s.withLeftovers) > 0
}

// recordersToCheck finds the sessions that must be checked for processes that outlived their recorder. It returns each
// such session's recorders, keyed by session number.
func (s *Sealer) recordersToCheck() map[uint64]*recorders {
	s.mu.Lock()
	defer s.mu.Unlock()
	bySession := map[uint64]*recorders{}
	of := func(n uint64) *recorders {
		if bySession[n] == nil {
			bySession[n] = &recorders{open: map[system.Process]bool{}}
		}
		return bySession[n]
	}

	for n := range s.withLeftovers {
		of(n)
	}
	for _, c := range s.chains {
		if c.Boot != s.c.BootID { // After a reboot, the recording's session number may belong to a different session.
			c.isChecked = true
		} else if c.awaitsLeftoverCheck() {
			of(c.Session).unchecked = append(of(c.Session).unchecked, c)
		}
	}

	for _, c := range s.chains {
		if r := bySession[c.Session]; r != nil && c.Boot == s.c.BootID {
			r.open[c.Recorder] = r.open[c.Recorder] || !c.Over
		}
	}
	return bySession
}

// leftoversIn returns the processes of a session that are not being recorded. These are the processes whose ancestry
// leads neither to an active recorder nor to the session's sshd or sudo.
//
// One SSH connection can run several commands, each with its own recorder. A process stays a descendant of its recorder
// even if its parent exits, because the recorder is a subreaper and adopts it.
func (r *recorders) leftoversIn(session system.Session, cgroup system.Cgroup) (left []leftover) {
	for _, isOpen := range r.open {
		// Under sudo, the recorder is not an ancestor of the command, so the check below would not work. But a sudo
		// session has only one recorder, which covers every process for as long as it runs.
		if isOpen && session.Caller != "" {
			return nil
		}
	}

	all := system.ProcessesIn(cgroup)
	for pid, p := range all {
		if _, isRecorder := r.open[p.Process]; isRecorder || pid == session.Process.PID {
			continue
		}
		oldest := p
		isSeen := false
		for range all { // bounded, because pids reused during the scan could form a cycle
			parent, isInside := all[oldest.Parent]
			isOpen, isRecorder := r.open[parent.Process]
			if !isInside || isRecorder || parent.PID == session.Process.PID {
				isSeen = isInside && (isOpen || !isRecorder)
				break
			}
			oldest = parent
		}
		if !isSeen {
			left = append(left, leftover{p, oldest.Start})
		}
	}
	return left
}

// handleLeftovers deals with the processes in left, which outlived their recorder. It marks each affected recording as
// having a gap. If recording is required and one of the processes has a terminal, it also ends the session and returns
// false.
func (s *Sealer) handleLeftovers(session system.Session, unchecked []*chain, left []leftover) (continues bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	terminals := lists.Keep(left, leftover.hasTerminal)
	for _, c := range unchecked {
		// Processes older than the recorder belong to an earlier command or to a PAM module.
		isOwn := func(l leftover) bool { return l.oldest >= c.Recorder.Start }
		own := lists.Keep(left, isOwn)
		wait := leftoverWait
		if slices.ContainsFunc(own, leftover.hasTerminal) {
			wait = terminalWait
		}
		switch {
		case len(own) == 0:
			c.isChecked = true
		case s.c.Clock.Boot()-max(c.since, c.endedAt) < wait:
			terminals = slices.DeleteFunc(terminals, isOwn)
		default:
			s.countLeftovers(c, own)
		}
	}

	if len(terminals) == 0 || session.Record != policy.RecordRequired {
		return true
	}
	s.c.Log.Warn("ending a session: its role requires recording, and "+terminalOutlived, "session", session.Name(),
		"grant", session.AllowedBy().Grant(), "account", session.Account, "processes", namesOf(left))
	s.agent.EndSession(session.N, terminalOutlived)
	return false
}

// countLeftovers marks a recording as having a gap, because processes kept running after it ended. The last chunk is
// already signed, so the gap appears only in the report of the recording's final hash. The caller holds mu.
func (s *Sealer) countLeftovers(c *chain, left []leftover) {
	what := "processes"
	if slices.ContainsFunc(left, leftover.hasTerminal) {
		what = "a terminal and its processes"
	}
	c.isChecked = true
	c.countGap(fmt.Sprintf("%s %s: %s", what, statement.Outlived, namesOf(left)))
	s.gapCount.Add(1)
	s.c.Log.Warn("a recording has a gap", "session", c.Header.Session, "grant", c.Header.Grant, "why", c.Why)
	s.note(c)
}

func namesOf(left []leftover) string {
	var processes []system.Stat
	for _, l := range left {
		processes = append(processes, l.Stat)
	}
	return daemons.Names(processes)
}
