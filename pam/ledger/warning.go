package ledger

import (
	"time"

	"pim-ssh/broker/statement"
)

// warningTimes are how long before their end sessions are warned.
var warningTimes = []time.Duration{10 * time.Minute, 5 * time.Minute, time.Minute}

// Warning is the last warning of one end. When the end moves, the warnings start again.
type Warning struct {
	End  statement.Time // of what runs
	Left time.Duration  // what was left at the last warning, or when this end was first seen
}

// Due returns the warning time that was reached since the last call, 0 for none. A window that is not longer than a
// warning time never reaches it. If several were reached since the last call, only the last counts.
func (w *Warning) Due(end statement.Time, left time.Duration) time.Duration {
	if w.End != end {
		*w = Warning{end, left}
	}
	var due time.Duration
	for _, mark := range warningTimes {
		if left > 0 && left <= mark && mark < w.Left {
			due = mark
		}
	}
	if due != 0 {
		w.Left = due
	}
	return due
}
