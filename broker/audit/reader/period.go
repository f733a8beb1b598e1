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
	"pim-ssh/broker/policy"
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
	found, err := x.checkPeriod()
	if errors.Is(err, ErrNeedsArchive) {
		x.record.logs.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
		err = nil
	}
	return x.record.logs.Verdict().And(found), err
}

func (x *gatherer) checkPeriod() (verdict.Verdict, error) {
	uncovered, errCovered := x.record.checkCovered()
	unconfirmed, errEnded := x.checkEndedEarly()
	hosts, err := x.checkHosts()
	return verdict.Of(uncovered...).And(Join(hosts, verdict.Of(unconfirmed...))), cmp.Or(errCovered, errEnded, err)
}

// checkCovered finds a period that has not begun, or that began or ended after the last event of a copy. A period that
// is not over is otherwise taken to end where the log does.
func (s *Selection) checkCovered() ([]verdict.Reason, error) {
	uncovered := func(from statement.Time, format string, args ...any) []verdict.Reason {
		return []verdict.Reason{{State: verdict.Incomplete, Code: PeriodNotCovered, From: from, Until: s.Until, Text: fmt.Sprintf(format, args...)}}
	}
	if s.Since > s.now {
		return uncovered(s.Since, "the period begins in the future, at %s, so the audit log cannot cover it yet", s.Since), nil
	}
	needed := s.Since
	if s.Until != 0 && s.Until <= s.now {
		needed = s.Until - 1
	}
	if isCopy := s.log.index == nil; !isCopy || needed == 0 || s.record.Head.Size == 0 {
		return nil, nil
	}
	last, err := s.event(s.record.Head.Size - 1)
	if err != nil || last.Head().At >= needed {
		return nil, err
	}
	return uncovered(max(s.Since, last.Head().At), "the copy %s has no events after %s, so it may not cover the period; use a newer copy, "+
		"or ask the brokers", s.log.Name, last.Head().At), nil
}

// checkEndedEarly names the grants that were revoked or returned before the period, and the hosts on which they may
// have been in use during it all the same.
func (x *gatherer) checkEndedEarly() (found []verdict.Reason, err error) {
	verdicts, err := x.judge(x.record.endedEarly)
	for _, a := range x.record.endedEarly {
		for _, r := range verdicts[a].Reasons {
			isMissing := r.Host != "" && (r.Code == hostverify.Running || r.Code == hostverify.ReportsMissing)
			if isMissing && (r.Until == 0 || r.Until >= x.record.Since) {
				r.Text += fmt.Sprintf("; the grant was %s at %s, but may be usable there until %s", a.State, a.EndedAt, a.Until)
				found = append(found, r)
			}
		}
	}
	return found, err
}

func (x *gatherer) checkHosts() (verdict.Verdict, error) {
	s := x.record
	if s.ID == "" && s.Role == "" && s.wasCustodian(s.Person) { // any lost report could be of their break-glass session
		s = s.ask(summary.Question{Since: s.Since, Until: s.Until, Host: s.Host})
		if _, err := s.Grants(); err != nil {
			return verdict.Of(), err
		}
	}
	if !isAboutHosts(s.Question) {
		return verdict.Of(), nil
	}
	unclosed, err := x.checkEndOfPeriod()
	return Join(verdict.Of(unclosed...), verdict.Of(s.gaps...)), err
}

func (s *Selection) wasCustodian(person statement.Person) bool {
	for revision := s.chain.Ref().Revision; revision > 0; revision-- {
		doc, _ := s.chain.At(revision)
		if _, is := doc.Custodians()[policy.CustodianName(person)]; is {
			return true
		}
	}
	return false
}

// checkEndOfPeriod names the hosts that may still hold reports from the period. A host closes a period with a report
// that it made afterwards and sent in its turn. Until then, it must at least be connected.
func (x *gatherer) checkEndOfPeriod() ([]verdict.Reason, error) {
	s := x.record
	end := min(cmp.Or(s.Until, s.now), s.now)
	if err := x.members.readAll(); err != nil {
		return nil, err
	}
	gaps := newGapFinder(summary.Question{Since: end})
	heard, closed := map[statement.HostName]statement.Time{}, map[statement.HostName]bool{}
	hosts := slices.DeleteFunc(x.members.all.Selected(s.Since, end), func(host statement.HostName) bool { return s.Host != "" && host != s.Host })
	var scans []*hostScan
	for _, host := range hosts {
		scans = append(scans, &hostScan{host: host, since: min(end, s.now.Add(-maxSilence)), take: func(e event.Event) bool {
			reported, is := e.(*event.HostReported)
			if !is {
				return false
			}
			r := claimedReport(e)
			heard[host] = e.Head().At
			gaps.checkNumber(reported, r)
			for _, one := range r.Each() {
				closed[host] = closed[host] || one.At >= end && hostverify.IsInTurn(one)
			}
			return closed[host] || end == s.now // no report can close a period that is not over
		}})
	}
	if err := s.scanHosts(scans, end.Add(maxSilence)); err != nil {
		return nil, err
	}
	for _, host := range hosts {
		if why := x.whyUnclosed(host, heard[host]); why != "" && !closed[host] {
			gaps.found = append(gaps.found, verdict.Reason{State: verdict.Incomplete, Code: HostSilent, Host: host, Until: end,
				Text: fmt.Sprintf("%s %s, so its last reports from before %s may be missing", host, why, end)})
		}
	}
	return gaps.found, nil
}

// whyUnclosed returns why a host that has not closed a period cannot be expected to; "" if nothing is wrong with it.
func (x *gatherer) whyUnclosed(host statement.HostName, heard statement.Time) string {
	events, longAgo := x.members.events[host], x.record.now.Add(-maxSilence)
	last := events[len(events)-1]
	isConnected, isKnown := x.connected[host]
	switch last.(type) {
	case *event.HostRemoved:
		return "was removed at " + last.Head().At.String()
	case *event.HostDropped: // every host of a pool ends like this; a grant that it had is judged by itself
		return ""
	}
	switch {
	case isKnown && !isConnected:
		return "is not connected to a broker"
	case heard < longAgo && last.Head().At < longAgo:
		return "has sent no report for two days"
	}
	return ""
}
