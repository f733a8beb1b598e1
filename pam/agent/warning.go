package agent

import (
	"cmp"
	"fmt"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/system"
)

// warningTimes lists when sessions get an expiry warning, as the time that they have left.
var warningTimes = []time.Duration{10 * time.Minute, 5 * time.Minute, time.Minute}

// warning tracks the expiry warnings for one end time. When that time changes, the warnings start again.
type warning struct {
	end  statement.Time // when the sessions end
	left time.Duration  // the time left at the last warning; before the first, the time left when the "end" field was set
}

// due returns the warning to give now, such as 5 minutes, or 0 if none is due. If the time left has passed several
// warningTimes since the last call, it returns the shortest. It skips warnings that would be due from the start: an
// 8-minute grant gets no 10-minute warning.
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
