package reader

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
)

// machine is one identity that was enrolled under a host's name, with what its reports have shown about a period. Only
// reports that it signed count, so a forged one leaves a gap.
type machine struct {
	name            statement.HostName
	enrolled        statement.Time   // when the machine first enrolled
	hostverify.Term                  // the machine's latest enrolment
	lastTally       *statement.Proof // the signed report count that was logged when the machine was removed

	progress
}

// progress is what one pass over a machine's reports has found.
type progress struct {
	last       statement.Report // the report with the highest sequence number
	heard      statement.Time   // when the machine's last report was logged
	inOrder    statement.Time   // the time of the last report that cannot have been sent ahead of older reports
	hasTallies bool             // the agent is new enough to sign a count of its reports
	isClosed   bool             // the machine has sent an in-order report from after the period
	isUnrooted bool             // the pass began too late to tell whether the period's first reports are missing
	gaps       []verdict.Reason
}

// machinesIn returns the machines that could have been in use under a host name in the given time range.
func machinesIn(name statement.HostName, all hostverify.Machines, since, end statement.Time) (found []*machine) {
	for i, last := range all {
		if len(all[i:].Of(last.Identity)) > 1 { // this machine enrolled again later, so use only its last enrolment
			continue
		}
		enrolled := all.Of(last.Identity)[0].From
		usableUntil := last.Until
		if last.IsDropped { // a dropped host can rejoin its pool without an operator for MaxPoolToken
			usableUntil = min(last.Until.Add(statement.MaxPoolToken), cmp.Or(last.Removed, broker.Never))
		}
		if enrolled <= end && usableUntil > since {
			found = append(found, &machine{name: name, enrolled: enrolled, Term: last})
		}
	}
	return found
}

// pass is one scan of the hosts' reports about a period.
type pass struct {
	since, end statement.Time
	from       statement.Time // the time at which the scan starts reading events
	isLast     bool           // there will be no further pass that starts earlier
}

// see processes the next report that was logged under the machine's name.
func (m *machine) see(p pass, e *event.HostReported, signed statement.Opened) {
	r, isReport := signed.Body.(statement.Report)
	if !isReport || m.isClosed || r.Sequence <= m.last.Sequence || hostverify.CheckReporter(signed, m.name, m.Identity) != nil {
		return
	}

	missed := r.Sequence - m.last.Sequence - 1
	from := cmp.Or(m.last.At, m.enrolled)
	if from >= p.end { // the last report may have been sent ahead of older reports from the period
		from = m.inOrder
	}
	isLate := max(e.At, r.Created) >= p.since
	if m.last.Sequence == 0 && m.enrolled < p.from && missed > 0 { // the previous report is from before the start of this pass
		m.isUnrooted = isLate && !p.isLast
		missed = e.Missed
		from = 0
	}
	if isLate && missed > 0 {
		m.gaps = append(m.gaps, verdict.Reason{State: verdict.Incomplete, Code: hostverify.ReportsMissing, Host: m.name, From: from,
			Until: r.At, Text: hostverify.DescribeHole(m.name, missed, from, r.At)})
	}

	m.last = r
	m.heard = e.At
	if r.What == statement.HostReady {
		m.hasTallies = hoststate.SignsTallies(r.Version)
	}
	for _, one := range r.Each() {
		if hostverify.IsInTurn(one) {
			m.inOrder = one.At
			m.isClosed = m.isClosed || one.At >= p.end
		}
	}
}

// maxSilence is the longest that a healthy host goes without a report, given that it reports its standing privileges
// daily.
const maxSilence = 2 * statement.Day

// readReports feeds each machine its reports, starting a few days before the period, or from the oldest event if isLast
// is set. The machines must be sorted by name. It does not open the archive just to look back before the period.
func (s *Selection) readReports(all []*machine, end statement.Time, isLast bool) error {
	var earliest statement.Time
	if first := s.log.First(); first > 0 && first < s.auditLog.Head.Size && len(all) > 0 {
		e, err := s.event(first)
		if err != nil {
			return err
		}
		earliest = min(s.Since, e.Head().At+1)
	}

	var scans []*hostScan
	for len(all) > 0 {
		p := pass{since: s.Since, end: end, from: s.Since, isLast: isLast}
		n := 0
		for ; n < len(all) && all[n].name == all[0].name; n++ {
			all[n].progress = progress{}
			p.from = min(p.from, all[n].Until)
		}
		// Read at least the last three days. That time includes a readiness report from every host that was not silent
		// for two days.
		p.from = max(earliest, min(p.from.Add(-maxSilence), s.now.Add(-maxSilence-statement.Day)))
		if isLast {
			p.from = earliest
		}
		scans = append(scans, p.scanOf(all[:n]))
		all = all[n:]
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
		signed, _ := statement.Open(reported.Proof) // an invalid report is skipped, and so shows up as a gap
		for _, m := range machines {
			m.see(p, reported, signed)
		}
		// If the brokers' clocks were ahead, a machine's own report can be dated after its removal.
		mayReportMore := func(m *machine) bool { return !m.isClosed && max(m.Until, m.heard) >= reported.At }
		return !slices.ContainsFunc(machines, mayReportMore)
	}}
}
