package agent

import (
	"cmp"
	"fmt"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/system"
)

// warningTimes are how long before their end sessions are warned.
var warningTimes = []time.Duration{10 * time.Minute, 5 * time.Minute, time.Minute}

// warning tracks the expiry warnings for one end time. When that time changes, the warnings start again.
type warning struct {
	end  statement.Time // when the sessions end
	left time.Duration  // the time left at the last warning, or when this end was first seen
}

// due returns the entry of warningTimes that was reached since the last call, or 0 if none was. If several were
// reached, it returns the shortest. A grant gets only the warnings that are shorter than its duration.
func (w *warning) due(end statement.Time, left time.Duration) (due time.Duration) {
	if w.end != end {
		*w = warning{end, left}
	}
	for _, mark := range warningTimes {
		if left > 0 && left <= mark && mark < w.left {
			due = mark
		}
	}
	if due != 0 {
		w.left = due
	}
	return due
}

// warnBeforeEnd writes on the terminals of a grant's sessions how long they have left, at the warning times.
func (a *Agent) warnBeforeEnd(m clock.Moment, w *window) {
	if !w.onMachine || w.sessionsEnd.Wall == 0 {
		return
	}

	mark := w.lastWarning.due(w.sessionsEnd.Wall, m.Remaining(w.sessionsEnd))
	if mark == 0 {
		return
	}

	left := fmt.Sprintf("%d minutes", mark/time.Minute)
	if mark == time.Minute {
		left = "1 minute"
	}
	if cgroup, exists := a.cgroupOf(w.stem); exists {
		a.terminals.Notify([]system.Cgroup{cgroup},
			fmt.Sprintf(`pim-ssh: %s left; to extend, run: pim-ssh extend %s --why "..."`, left, cmp.Or(w.extension, w.stem.Grant())))
	}
}
