package reader

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// This file judges the hosts of a period apart from any grant. A report that is missing there may be that of a
// break-glass session, of which the log then knows nothing.

// maxSilence is how long a host that works stays silent at most. It reports its standing privileges every day.
const maxSilence = 2 * statement.Day

// isAboutHosts reports whether a question asks for everything that happened on some hosts.
func isAboutHosts(q summary.Question) bool { return q.ID == "" && q.Person == "" && q.Role == "" }

// gapFinder collects what hosts' reports show to be missing from a period: gaps in their numbers, and grants that the log
// lacks. It must be given every report that was logged in the period, and may be given others.
type gapFinder struct {
	summary.Question
	last   map[statement.HostName]numbered
	grants map[broker.Stem]bool // true once it is opened, or has been named as missing
	found  []verdict.Reason
}

// numbered is a host's report as a gapFinder remembers it.
type numbered struct {
	sequence   uint64
	at         statement.Time
	isInPeriod bool
}

func newGapFinder(q summary.Question) *gapFinder {
	return &gapFinder{Question: q, last: map[statement.HostName]numbered{}, grants: map[broker.Stem]bool{}}
}

func (f *gapFinder) add(ev event.Event, row summary.Event) {
	if !isAboutHosts(f.Question) {
		return
	}
	switch e := ev.(type) {
	case *event.RequestFiled:
		f.grants[e.Request.Stem()] = false
	case *event.GrantOpened:
		if _, isFiled := f.grants[e.Grant.Stem]; isFiled {
			f.grants[e.Grant.Stem] = true
		}
	case *event.HostEnrolled:
		delete(f.last, e.Host)
	case *event.HostReported:
		if f.Host == "" || e.Host == f.Host {
			f.checkNumber(e, row.Report())
			f.checkGrant(e, row.Report())
		}
	}
}

func (f *gapFinder) checkNumber(e *event.HostReported, r statement.Report) {
	before, isInPeriod := f.last[e.Host], f.Overlaps(e.At, e.At)
	f.last[e.Host] = numbered{r.Sequence, r.At, isInPeriod}
	missed := e.Missed
	if isInPeriod && before.isInPeriod && r.Sequence > before.sequence { // no need for the brokers' word
		missed = r.Sequence - before.sequence - 1
	}
	if missed == 0 || e.At < f.Since {
		return
	}
	gap, when := verdict.Reason{State: verdict.Incomplete, Code: hostverify.ReportsMissing, Host: e.Host, Until: r.At}, "before "+r.At.String()
	if before.sequence != 0 && before.sequence+missed+1 == r.Sequence {
		gap.From, when = before.at, fmt.Sprintf("between %s and %s", before.at, max(before.at, r.At))
	}
	gap.Text = fmt.Sprintf("reports of %s are not in the audit log (%s): whole sessions may be missing", e.Host, when)
	if isInPeriod || gap.From != 0 && gap.From < f.Until {
		f.found = append(f.found, gap)
	}
}

func (f *gapFinder) checkGrant(e *event.HostReported, r statement.Report) {
	for _, one := range r.Each() {
		id := broker.GrantID(one.Grant)
		if id != "" && isActivity(one) && f.Overlaps(e.At, e.At) && !f.grants[id.Stem()] {
			f.grants[id.Stem()] = true
			f.found = append(f.found, verdict.Reason{State: verdict.Incomplete, Code: GrantMissing, Grant: id, Host: e.Host, From: one.At,
				Text: fmt.Sprintf("%s reports a session under %s at %s, but the audit log has no such grant for that host", e.Host, id, one.At)})
		}
	}
}

// periodVerdict returns the verdict on the log, and on the hosts of the period. Call it after Grants.
func (x *gatherer) periodVerdict() (verdict.Verdict, error) {
	s := x.record
	if !isAboutHosts(s.Question) {
		return s.logs.Verdict(), nil
	}
	late, err := x.checkAfterPeriod()
	if errors.Is(err, ErrNeedsArchive) {
		s.logs.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
		err = nil
	}
	return s.logs.Verdict().And(Join(verdict.Of(late...), verdict.Of(s.gaps...))), err
}

// checkAfterPeriod reads each host's first report after the period, which shows whether any before it is missing. A host
// that has no such report is named once it has been silent for too long.
func (x *gatherer) checkAfterPeriod() (found []verdict.Reason, err error) {
	s := x.record
	since := min(cmp.Or(s.Until, s.now), s.now.Add(-maxSilence))
	if err := x.members.readAll(); err != nil {
		return nil, err
	}
	gaps, heard := newGapFinder(summary.Question{Since: s.Until}), map[statement.HostName]bool{}
	var scans []*hostScan
	end := min(cmp.Or(s.Until, s.now), s.now)
	for _, host := range x.members.all.Selected(since, end) {
		if s.Host != "" && host != s.Host {
			continue
		}
		scans = append(scans, &hostScan{host: host, since: since, take: func(e event.Event) bool {
			reported, is := e.(*event.HostReported)
			if !is {
				return false
			}
			if heard[host] = true; s.Until != 0 {
				gaps.checkNumber(reported, claimedReport(e))
			}
			return e.Head().At >= s.Until
		}})
	}
	if err := s.scanHosts(scans, end.Add(maxSilence)); err != nil {
		return nil, err
	}
	before, after := x.members.all.Selected(since, since), x.members.all.Selected(since.Add(maxSilence), since.Add(maxSilence))
	for _, scan := range scans {
		if !heard[scan.host] && slices.Contains(before, scan.host) && slices.Contains(after, scan.host) {
			gaps.found = append(gaps.found, verdict.Reason{State: verdict.Incomplete, Code: HostSilent, Host: scan.host, Until: end,
				Text: fmt.Sprintf("%s has sent no report since before %s, so a break-glass session there would not be listed", scan.host, since)})
		}
	}
	return gaps.found, nil
}
