package ledger

import (
	"time"

	"pim-ssh/pam/system"
)

// Termination is the progress of ending the sessions of a grant, and what was found in them. Only the loop uses it.
type Termination struct {
	// boottime of the kill; 0 before termination has begun, and when the window's own end kills
	Kill       time.Duration
	Announced  bool
	HungUp     bool
	Terminated bool
	Sessions   map[string]bool // those in which processes were found
	Processes  map[int]bool
}

// Count adds the processes in the sessions of a grant, and returns the cgroups that have some.
func (t *Termination) Count(sessions map[string]system.Cgroup) []system.Cgroup {
	if t.Sessions == nil {
		t.Sessions, t.Processes = map[string]bool{}, map[int]bool{}
	}
	var alive []system.Cgroup
	for name, cgroup := range sessions {
		pids, _ := cgroup.PIDs() // the kill lists them again, and reports what cannot be read
		if len(pids) == 0 {
			continue
		}
		alive = append(alive, cgroup)
		t.Sessions[name] = true
		for _, pid := range pids {
			t.Processes[pid] = true
		}
	}
	return alive
}
