package reader

import (
	"cmp"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// keeper picks out those reports of one host that package hostverify needs in order to verify some grants or sessions.
// For each, it keeps an unbroken run of reports. The run starts with the last report before the grant or session began,
// and stops at the first report that proves that it is over.
type keeper struct {
	host     statement.HostName
	waiting  []*subject // subjects that have not started yet, sorted by start
	open     []*watch
	previous event.Event // the latest report, unless it has already been kept
	kept     []event.Event
	isRooted bool // the scan began early enough: no earlier report is needed
}

// watch tracks a grant or session whose reports are being kept.
type watch struct {
	*subject
	sessions map[string]bool // the IDs of the sessions that were opened under this access
	// This grant was used for sudo in a session of another grant. Such a run can be reported after this grant's end, so
	// the report of the end does not stop the scan.
	isShared bool
	isEnded  bool
	closing  *hostverify.Closing
}

// newKeeper returns a keeper and the time at which its scan must start. The lead argument says how many seconds before
// the first grant or session that is; 0 means the start of the log.
func newKeeper(host statement.HostName, subjects []*subject, lead statement.Seconds) (*keeper, statement.Time) {
	k := &keeper{host: host, waiting: slices.SortedFunc(slices.Values(subjects), func(a, b *subject) int {
		return cmp.Compare(a.start, b.start)
	})}
	k.isRooted = lead == 0 || !slices.ContainsFunc(subjects, func(s *subject) bool { return s.Kind == summary.ByGrant })
	if lead == 0 {
		return k, 0
	}
	return k, max(1, k.waiting[0].start.Add(-lead))
}

// take is the hostScan callback that processes the host's next event. If the scan began too late to see the last report
// before the first grant, it stops the scan and leaves isRooted false. The caller then retries from an earlier time.
func (k *keeper) take(e event.Event) (isDone bool) {
	r := claimedReport(e)
	if r.Host != k.host {
		if memberOf(e) != "" {
			k.kept = append(k.kept, e)
		}
		if _, isEnrolment := e.(*event.HostEnrolled); isEnrolment && memberOf(e) == k.host {
			// A new machine reuses the IDs of break-glass and console sessions, so stop watching the old machine's.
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

func (k *keeper) isDone() bool { return len(k.waiting)+len(k.open) == 0 }

// result returns the events to keep, in order.
func (k *keeper) result() []event.Event {
	if k.previous != nil { // keep the last report of a host that has sent nothing since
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
	case r.At > w.until.Add(verify.Slack) && hostverify.IsInTurn(r):
		w.isEnded = true
	}
}
