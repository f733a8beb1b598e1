package reader

import (
	"cmp"
	"slices"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// reportCollector collects the reports from one host that package hostverify needs in order to verify some grants or sessions.
//
// For each grant or session, it keeps every report in a range. The range starts with the host's last report before the
// access began, and ends with the first report that proves that the access is over.
type reportCollector struct {
	host     statement.HostName
	waiting  []*subject // the grants and sessions whose start the scan has not reached yet, sorted by start
	open     []*watch
	previous event.Event // the latest report, unless it has already been kept
	kept     []event.Event
	isRooted bool // the scan began early enough to see every report that is needed
}

// watch is a reportCollector's state for one grant or session, from when the scan reaches its start until the scan has passed
// its end.
type watch struct {
	*subject
	sessions map[string]bool // the IDs of the sessions that were opened under this access
	// isShared means that this grant was used for sudo inside a login session of another grant. A host may report such
	// a sudo run after it has reported this grant's end, so the scan must continue past that end.
	isShared bool
	isEnded  bool
	closing  *hostverify.Closing
}

// newReportCollector returns a reportCollector, and the time at which to start scanning the log for it. The scan starts
// "lead" seconds before the first grant or session, or at the start of the log if lead is 0.
func newReportCollector(host statement.HostName, subjects []*subject, lead statement.Seconds) (*reportCollector, statement.Time) {
	k := &reportCollector{host: host, waiting: slices.SortedFunc(slices.Values(subjects), func(a, b *subject) int {
		return cmp.Compare(a.start, b.start)
	})}
	k.isRooted = lead == 0 || !slices.ContainsFunc(subjects, func(s *subject) bool { return s.Kind == summary.ByGrant })
	if lead == 0 {
		return k, 0
	}
	return k, max(1, k.waiting[0].start.Add(-lead))
}

// take processes the host's next event, as the callback of a hostScan.
//
// The scan must begin early enough to include the host's last report before the first grant. If it did not, take stops
// the scan and leaves k.isRooted false, and the caller retries from an earlier time.
func (k *reportCollector) take(e event.Event) (isDone bool) {
	r := claimedReport(e)
	if r.Host != k.host {
		if memberOf(e) != "" {
			k.kept = append(k.kept, e)
		}
		if _, isEnrolment := e.(*event.HostEnrolled); isEnrolment && memberOf(e) == k.host {
			// A new machine has enrolled under this name, and will reuse session IDs. So stop tracking the old
			// machine's break-glass and console sessions.
			k.open = slices.DeleteFunc(k.open, func(w *watch) bool {
				return w.Kind != summary.ByGrant && e.Head().Index > w.last[k.host]
			})
		}
		return k.isDone()
	}

	k.isRooted = k.isRooted || r.Sequence == 1 || r.Created < k.waiting[0].start
	if !k.isRooted {
		return true
	}

	for len(k.waiting) > 0 && r.Created >= k.waiting[0].start {
		k.open = append(k.open, &watch{subject: k.waiting[0], sessions: map[string]bool{},
			closing: hostverify.NewClosing(k.waiting[0].ID, k.waiting[0].until)})
		k.waiting = k.waiting[1:]
	}
	if len(k.open) == 0 {
		k.previous = e
		return false
	}

	if k.previous != nil {
		k.kept = append(k.kept, k.previous)
		k.previous = nil
	}
	k.kept = append(k.kept, e)

	for _, one := range r.Each() {
		for _, w := range k.open {
			w.see(one)
		}
	}
	k.open = slices.DeleteFunc(k.open, func(w *watch) bool {
		return w.isEnded && e.Head().Index >= w.last[k.host] && (w.Kind != summary.ByGrant || w.closing.IsClosed())
	})
	return k.isDone()
}

func (k *reportCollector) isDone() bool { return len(k.waiting)+len(k.open) == 0 }

// result returns the events to keep, in order.
func (k *reportCollector) result() []event.Event {
	if k.previous != nil { // The host has sent nothing since a grant or session began. Keep its last report from before then.
		k.kept = append(k.kept, k.previous)
		k.previous = nil
	}
	slices.SortFunc(k.kept, func(a, b event.Event) int { return cmp.Compare(a.Head().Index, b.Head().Index) })
	return k.kept
}

func (w *watch) see(r statement.Report) {
	w.closing.See(&r)
	isOwn := r.Grant == w.ID
	switch {
	case isOwn && r.What == statement.SessionOpened:
		w.sessions[r.Session] = true
	case isOwn && r.What == statement.CommandRan:
		w.isShared = w.isShared || (r.Session != "" && !w.sessions[r.Session])
	case isOwn && r.What == statement.GrantEnded && !w.isShared:
		w.isEnded = true
	case r.At > w.until.Add(accesscheck.Slack) && hostverify.IsInTurn(r):
		w.isEnded = true
	}
}
