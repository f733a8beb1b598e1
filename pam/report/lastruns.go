package report

import (
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// A grant may end before its last sudo runs have been reported. The end must be reported promptly, because a user may
// be waiting for it. But readers of the audit log take that report to mean that nothing more will follow for the grant.
// So the end is reported twice: at once, with a note that other reports are still to come (statement.WhyAhead), and
// again after the runs. send.go does the same when it sends an end ahead of older reports.
//
// A killed agent may have left lines of sudo's log unread. They could belong to any grant, so the second report always
// waits for them too.

// secondEnd is the second report that a grant has ended, which says that the grant's reports are now complete. It is
// held back until the grant's sudo runs are reported.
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

// putSecondEnds recomputes which grants still have unreported sudo runs. Once all runs of an ended grant are reported,
// it queues the final report that says that the grant's reports are complete (see secondEnd).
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

// finish is called when the agent stops. It reports all pending sudo runs, and then the grant ends that were waiting
// for them, because a restart would forget both.
//
// Log lines normally wait a few seconds for a matching session, but no more sessions can start now. So finish skips
// that wait by passing pollAt a time in the future.
func (r *sudoRuns) finish() {
	r.pollAt(r.clock.Boot() + maxWait)   // report the lines that were already read
	r.pollAt(r.clock.Boot() + 2*maxWait) // read and report the rest of sudo's log
	for _, s := range r.sessions {
		r.report(*s, typedCommand(s.Cmdline), asTyped)
	}
	r.sessions = nil
	r.putSecondEnds()
}
