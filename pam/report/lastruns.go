package report

import (
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// A grant may end while its last sudo runs still wait for their lines in sudo's log. Somebody waits for the end, and
// readers take it to show that all reports of the grant have come. So it is sent at once, marked as ahead, and a second
// end follows the runs. send.go does the same for an end that overtakes other reports.
//
// The lines that a killed agent left in the log may be of any grant, so every end waits for them.

// secondEnd is a report that waits for the sudo runs of its grant.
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

// finish is for an agent that stops, because the next one would know neither the sessions nor the second ends. No
// more sessions start, so no line needs to wait for one.
func (r *sudoRuns) finish() {
	r.pollAt(r.clock.Boot() + maxWait)   // the lines that were read
	r.pollAt(r.clock.Boot() + 2*maxWait) // the rest of the log
	for _, s := range r.sessions {
		r.report(*s, typedCommand(s.Cmdline), asTyped)
	}
	r.sessions = nil
	r.putSecondEnds()
}
