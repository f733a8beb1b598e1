package reader

import (
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// grantFinder finds grants that are missing from the audit log although hosts report on them. It must be given every
// report that was logged in the period, and may be given other reports too.
type grantFinder struct {
	summary.Question
	grants map[broker.Stem]bool    // false for a grant that was only requested; true once the grant is opened
	named  map[broker.GrantID]bool // the grants that have already been reported as missing
	found  []verdict.Reason
}

func newGrantFinder(q summary.Question) *grantFinder {
	return &grantFinder{Question: q, grants: map[broker.Stem]bool{}, named: map[broker.GrantID]bool{}}
}

func (f *grantFinder) add(ev event.Event, row summary.Event) {
	switch e := ev.(type) {
	case *event.RequestFiled:
		f.grants[e.Request.Stem()] = false
	case *event.GrantOpened:
		if _, isFiled := f.grants[e.Grant.Stem]; isFiled {
			f.grants[e.Grant.Stem] = true
		}
	case *event.HostReported:
		if (f.Host == "" || e.Host == f.Host) && f.Overlaps(e.At, e.At) {
			for _, one := range row.Report().Each() {
				f.check(e.Host, one, row.Request != "")
			}
		}
	}
}

// check adds a reason if a report refers to a grant that the log lacks. isCovered says that the logged grant covers
// this host.
func (f *grantFinder) check(host statement.HostName, r statement.Report, isCovered bool) {
	id := broker.GrantID(r.Grant)
	what := "a session under"
	if id == "" || f.named[id] {
		return
	}

	switch isOpened, isFiled := f.grants[id.Stem()]; {
	case isActivity(r) && !(isOpened && isCovered):
	// A report of a grant's end counts only if the log lacks even the request, because hosts also report the end of
	// grants that no longer cover them. It does not count in a query for one host, which may have filtered the request
	// out.
	case r.What == statement.GrantEnded && !isFiled && f.Host == "":
		what = "the end of"
	default:
		return
	}

	f.named[id] = true
	f.found = append(f.found, verdict.Reason{State: verdict.Incomplete, Code: GrantMissing, Grant: id, Host: host, From: r.At,
		Text: fmt.Sprintf("%s reports %s %s at %s, but the audit log has no such grant for that host", host, what, id, r.At)})
}
