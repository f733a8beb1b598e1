package summary

import (
	"cmp"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// A use that was logged long after its date either waited on a host without a connection, or was dated by a slow clock.
// Only the host's other reports can tell which, so package reader decides, and calls Redate.

// lateUse is a report that is dated before the query's period, but was logged in it.
type lateUse struct {
	index uint64
	uses  int    // its share of Access.Outside
	count func() // adds it to the period's counts
}

// IsUse reports whether a host's report shows that somebody was on the host at its time.
func IsUse(r statement.Report) bool {
	switch r.What {
	case statement.SessionOpened, statement.SessionClosed, statement.CommandRan, statement.HostEntered, statement.HostLeft:
		return true
	}
	return false
}

func (a *Access) noteLogged(row Event) {
	a.firstLogged = cmp.Or(a.firstLogged, row.At)
	a.lastLogged = row.At
	if row.Happened.Add(hostverify.Slack) < row.At {
		a.lateHosts = lists.AppendNew(a.lateHosts, row.Hosts[0])
	}
}

// LateHosts returns the hosts with a grant, session or use that was logged in the query's period, but is dated before it.
func (s *Accesses) LateHosts() (hosts []statement.HostName) {
	for _, a := range s.all {
		if s.isOnlyLoggedInPeriod(a) || len(a.lateUses) > 0 {
			hosts = append(hosts, a.lateHosts...)
		}
	}
	return lists.SortedSet(hosts)
}

// Redate makes Answer include the grants and sessions that were logged in the period, and have a misdated report.
// It counts those reports too.
func (s *Accesses) Redate(isMisdated func(index uint64) bool) {
	for _, a := range s.all {
		for _, late := range a.lateUses {
			if isMisdated(late.index) {
				a.Outside -= late.uses
				late.count()
			}
		}
		a.lateUses = nil
		if s.isOnlyLoggedInPeriod(a) && slices.ContainsFunc(a.Events, isMisdated) {
			a.Logged = a.lastLogged
			a.lastUsed = a.lastLogged
		}
	}
}

func (s *Accesses) isOnlyLoggedInPeriod(a *Access) bool {
	return len(a.lateHosts) > 0 && !s.q.Overlaps(a.span()) && s.q.Overlaps(a.firstLogged, a.lastLogged)
}
