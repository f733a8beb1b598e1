package report

import (
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// A grant may end before sudo has logged its last runs. The end must be reported promptly, because somebody is waiting
// for it, but readers of the audit log take it to mean that the grant's reports are complete. So the end is sent at
// once, marked as ahead, and sent a second time after the runs. send.go does the same for an end that overtakes other
// reports.
//
// Log lines that a killed agent left unread may belong to any grant, so every second end waits for them.

// secondEnd is the repeated report of a grant's end, held back until the grant's sudo runs are reported.
type secondEnd struct {
	grant  broker.Stem
	report statement.Report
}

// putEnd reports the end of a grant.
func (r *sudoRuns) putEnd(grant broker.Stem, end statement.Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isWaiting(grant) {
		r.ends = append(r.ends, secondEnd{grant, secondEndOf(end)})
		end.Why += statement.WhyAhead
	}
	r.out.Put(end)
}

// putSecondEnds notes which grants still have runs to report, and reports the second ends of the others.
func (r *sudoRuns) putSecondEnds() {
	waiting := map[broker.Stem]bool{}
	for _, s := range r.sessions {
		waiting[s.AllowedBy()] = true
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.started {
		waiting[s.AllowedBy()] = true
	}
	r.waiting = waiting
	if len(r.lines) == 0 || r.lines[0].Logged.After(r.behind) {
		r.behind = time.Time{}
	}

	r.ends = slices.DeleteFunc(r.ends, func(end secondEnd) bool {
		isDue := !r.isWaiting(end.grant)
		if isDue {
			r.out.Put(end.report)
		}
		return isDue
	})
}

// isWaiting reports whether a grant may have runs that are not reported yet. The caller holds mu.
func (r *sudoRuns) isWaiting(grant broker.Stem) bool { return r.waiting[grant] || !r.behind.IsZero() }

// finish reports all pending runs and second ends when the agent stops, because a restart would forget them. No more
// sessions can start, so no log line needs to wait for its session.
func (r *sudoRuns) finish() {
	r.pollAt(r.clock.Boot() + maxWait)   // report the lines that were already read
	r.pollAt(r.clock.Boot() + 2*maxWait) // read and report the rest of sudo's log
	for _, s := range r.sessions {
		r.report(*s, typedCommand(s.Cmdline), asTyped)
	}
	r.sessions = nil
	r.putSecondEnds()
}
