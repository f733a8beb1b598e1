package agent

import (
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// warnBeforeEnd writes on the terminals of a grant's sessions how long they have left, at the marks.
func (a *Agent) warnBeforeEnd(s ledger.Snapshot, stem broker.Stem, e *ledger.Entry) {
	if !e.Present || e.Last.Wall == 0 {
		return
	}
	mark := e.Warning.Due(e.Last.Wall, s.Remaining(e.Last))
	if mark == 0 {
		return
	}
	last := stem.Grant()
	if e.Extension != "" {
		last = e.Extension
	}
	if cgroup, exists := a.cgroupOf(stem); exists {
		a.terminals.Notify([]system.Cgroup{cgroup}, "pim-ssh: "+formatMinutes(mark)+" left: pim-ssh extend "+string(last)+
			` --why "..."`)
	}
}

func formatMinutes(mark time.Duration) string {
	if mark == time.Minute {
		return "1 minute"
	}
	return fmt.Sprintf("%d minutes", mark/time.Minute)
}
