package reader

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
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

// grantFinder collects the grants that hosts report on in a period, and that the log lacks. It must be given every report
// that was logged in the period, and may be given others.
type grantFinder struct {
	summary.Question
	grants map[broker.Stem]bool    // false once it is requested; true once it is opened
	named  map[broker.GrantID]bool // in found
	found  []verdict.Reason
}

func newGrantFinder(q summary.Question) *grantFinder {
	return &grantFinder{Question: q, grants: map[broker.Stem]bool{}, named: map[broker.GrantID]bool{}}
}

func (f *grantFinder) add(ev event.Event, row summary.Event) {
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
	case *event.HostReported:
		if (f.Host == "" || e.Host == f.Host) && f.Overlaps(e.At, e.At) {
			for _, one := range row.Report().Each() {
				f.check(e.Host, one, row.Request != "")
			}
		}
	}
}

// check takes a report. isCovered says that the log, if it has the grant, has it for this host.
func (f *grantFinder) check(host statement.HostName, r statement.Report, isCovered bool) {
	id, what := broker.GrantID(r.Grant), "a session under"
	if id == "" || f.named[id] {
		return
	}
	switch isOpened, isFiled := f.grants[id.Stem()]; {
	case isActivity(r) && !(isOpened && isCovered):
	case r.What == statement.GrantEnded && !isFiled && f.Host == "": // a host also ends grants that no longer select it
		what = "the end of"
	default:
		return
	}
	f.named[id] = true
	f.found = append(f.found, verdict.Reason{State: verdict.Incomplete, Code: GrantMissing, Grant: id, Host: host, From: r.At,
		Text: fmt.Sprintf("%s reports %s %s at %s, but the audit log has no such grant for that host", host, what, id, r.At)})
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
	return uncovered(max(s.Since, last.Head().At), "the copy %s has no events after %s, so it may not cover the period",
		s.log.Name, last.Head().At), nil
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
	if s.ID != "" {
		return verdict.Of(), nil
	}
	restores, err := s.restoresNear()
	if err != nil {
		return verdict.Of(), err
	}
	// A lost report could be of any grant that a restore has lost too, or of a custodian's break-glass session.
	if !isAboutHosts(s.Question) && (len(restores) > 0 || s.Role == "" && s.wasCustodian(s.Person)) {
		s = s.ask(summary.Question{Since: s.Since, Until: s.Until, Host: s.Host})
		if _, err := s.Grants(); err != nil {
			return verdict.Of(), err
		}
	}
	if !isAboutHosts(s.Question) {
		return verdict.Of(), nil
	}
	if s.statuses.err != nil {
		s.logs.config.Warn("cannot ask the brokers which hosts are connected: %s", s.statuses.err)
	}
	found, err := x.checkMachines()
	return verdict.Of(nameRestores(append(found, s.unknown...), restores)...), err
}

func (s *Selection) wasCustodian(person statement.Person) bool {
	for doc := range s.chain.Versions(1, policy.TopicBreakglass) {
		if _, is := doc.Custodians()[policy.CustodianName(person)]; is {
			return true
		}
	}
	return false
}

// checkMachines names the gaps in the hosts' reports of the period, and the hosts that may still hold some. A host closes
// a period with a report that it made afterwards and sent in its turn.
func (x *gatherer) checkMachines() (found []verdict.Reason, err error) {
	s := x.record
	end := min(cmp.Or(s.Until, s.now), s.now)
	if err := x.members.readAll(); err != nil || s.Since > end {
		return nil, err
	}
	var all []*machine
	for _, host := range slices.Sorted(maps.Keys(x.members.events)) {
		if s.Host == "" || host == s.Host {
			all = append(all, machinesIn(host, x.members.all.Machines[host], s.Since, end)...)
		}
	}
	if err := s.readReports(all, end, false); err != nil {
		return nil, err
	}
	if err := s.readReports(slices.DeleteFunc(slices.Clone(all), func(m *machine) bool { return !m.isUnrooted }), end, true); err != nil {
		return nil, err
	}
	for _, m := range all {
		m.lastTally = x.members.tallies[m.Identity]
		found = append(append(found, m.gaps...), s.checkTail(m, end)...)
	}
	return found, nil
}

// readReports has machines, which are sorted by name, see their reports from a while before the period. With isLast they
// see all. It does not read the archive only to look back.
func (s *Selection) readReports(all []*machine, end statement.Time, isLast bool) error {
	var earliest statement.Time
	if first := s.log.First(); first > 0 && first < s.record.Head.Size && len(all) > 0 {
		e, err := s.event(first)
		if err != nil {
			return err
		}
		earliest = min(s.Since, e.Head().At+1)
	}
	var scans []*hostScan
	for len(all) > 0 {
		p, n := pass{since: s.Since, end: end, from: s.Since, isLast: isLast}, 0
		for ; n < len(all) && all[n].name == all[0].name; n++ {
			all[n].progress = progress{}
			p.from = min(p.from, all[n].Until)
		}
		// Three days include a readiness report of any host that has not been silent for two.
		if p.from = max(earliest, min(p.from.Add(-maxSilence), s.now.Add(-maxSilence-statement.Day))); isLast {
			p.from = earliest
		}
		scans, all = append(scans, p.scanOf(all[:n])), all[n:]
	}
	return s.scanHosts(scans, end.Add(maxSilence))
}

// scanOf returns the scan for the machines of one name.
func (p pass) scanOf(machines []*machine) *hostScan {
	return &hostScan{host: machines[0].name, since: p.from, take: func(e event.Event) bool {
		reported, isReport := e.(*event.HostReported)
		if !isReport {
			return false
		}
		signed, _ := statement.Open(reported.Proof) // what does not open leaves a gap
		for _, m := range machines {
			m.see(p, reported, signed)
		}
		// If the brokers' clocks were ahead, a machine's own report can be dated after its removal.
		mayReportMore := func(m *machine) bool { return !m.isClosed && max(m.Until, m.heard) >= reported.At }
		return !slices.ContainsFunc(machines, mayReportMore)
	}}
}
