// Package daemons finds the processes that a session has left running in the background, and which will be killed when
// its grant ends. The agent names them to the user. It also recognises the system's DHCP client, which must survive.
package daemons

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/pam/system"
)

// recorder is the name of the program that records sessions.
const recorder = "pim-record"

// maxProcesses limits the search for daemons: a session with more processes is skipped. Otherwise a fork bomb could
// slow the search, and so delay the end of a grant.
const maxProcesses = 1000

// Processes holds the processes of one session, by pid.
type Processes map[int]system.Stat

// Read returns the processes of a session, or none if there are too many.
func Read(session system.Cgroup) Processes {
	pids, _ := session.PIDs() // a cgroup that is gone has no processes
	if len(pids) == 0 || len(pids) > maxProcesses {
		return nil
	}
	return system.ProcessesIn(session)
}

// Daemons returns the processes whose parent has exited. leaders are the pids of the session's own sshd or sudo.
func (all Processes) Daemons(leaders ...int) (found []system.Stat) {
	for _, p := range all {
		parent, hasParent := all[p.Parent]
		// In a recorded login, orphaned processes become children of pim-record. Its oldest child is the login's own
		// command, so every other child is an orphan.
		isAdopted := parent.Name == recorder && all.hasOlderSibling(p)
		if (!hasParent || isAdopted) && p.Name != recorder && !slices.Contains(leaders, p.PID) {
			found = append(found, p)
		}
	}
	return found
}

func (all Processes) hasOlderSibling(p system.Stat) bool {
	for _, other := range all {
		if other.Parent == p.Parent && (other.Start < p.Start || (other.Start == p.Start && other.PID < p.PID)) {
			return true
		}
	}
	return false
}

// CanShowNotice reports whether the session has a terminal on which tmux is not drawing.
func (all Processes) CanShowNotice() bool {
	hasTerminal := false
	for _, p := range all {
		if p.Name == "tmux: client" {
			return false
		}
		hasTerminal = hasTerminal || p.Terminal != 0
	}
	return hasTerminal
}

// IsTmuxServer reports whether a process is named like a tmux server. Names can be faked, so use it only for messages.
func IsTmuxServer(p system.Stat) bool { return p.Name == "tmux: server" }

// Names formats the names of processes for a message. It omits their arguments, which may hold secrets that must stay
// out of the audit log.
func Names(processes []system.Stat) string {
	const longest = 200
	var names []string
	for _, p := range processes {
		names = append(names, text.Printable(p.Name))
	}
	return text.Shorten(strings.Join(lists.SortedSet(names), ", "), longest)
}
