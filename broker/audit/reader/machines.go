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

// machine tracks the reports of one machine during a period. A host name can belong to several machines over time, each
// with its own identity key. Reports that are not signed with this machine's key are ignored, so a forged report shows
// up as a gap.
type machine struct {
	name            statement.HostName
	enrolled        statement.Time   // when the machine first enrolled
	hostverify.Term                  // the machine's latest enrolment
	lastTally       *statement.Proof // the signed report count that was logged when the machine was removed

	progress
}

// progress is what one pass over a machine's reports has found.
type progress struct {
	last  statement.Report // the report with the highest sequence number
	heard statement.Time   // when the machine's last report was logged
	// The time of the last report that was sent in order, which proves that all older reports had been sent.
	inOrder    statement.Time
	hasTallies bool // the agent is new enough to sign a count of its reports
	// The machine has sent all its reports from the period, as proved by a later report that it sent in order.
	isClosed   bool
	isUnrooted bool // the pass began too late to tell whether the period's first reports are missing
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
		// A host that was dropped from its pool may still be in use, because it can rejoin by itself until MaxPoolToken
		// has passed.
		if last.IsDropped {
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
	// The previous report is from after the period, but may have overtaken older reports. So date any gap from the last
	// report that was sent in order.
	if from >= p.end {
		from = m.inOrder
	}
	isLate := max(e.At, r.Created) >= p.since
	// This is the first report that the scan has seen, so the lower numbers may just be from before the scan began. Use
	// the brokers' count of missed reports instead.
	if m.last.Sequence == 0 && m.enrolled < p.from && missed > 0 {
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

// readReports scans the log, and passes each report to its machine's see method. The machines must be sorted by name.
// The scan starts a few days before the period or, on the final attempt (isLast), at the oldest event. It never opens
// the archive just to read events from before the period.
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
		// Start at least three days ago. The scan then sees a readiness report from every host, except hosts that were
		// silent for two days.
		p.from = max(earliest, min(p.from.Add(-maxSilence), s.now.Add(-maxSilence-statement.Day)))
		if isLast {
			p.from = earliest
		}
		scans = append(scans, p.scanOf(all[:n]))
		all = all[n:]
	}
	return s.scanHosts(scans, end.Add(maxSilence))
}

// scanOf returns a scan that reads the reports logged under one host name, and passes them to all machines that have
// had that name.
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
		// Stop once each machine has sent all its reports from the period, or has been removed. Keep going past a
		// removal while the machine's own reports still appear, which happens if the brokers' clocks were ahead.
		mayReportMore := func(m *machine) bool { return !m.isClosed && max(m.Until, m.heard) >= reported.At }
		return !slices.ContainsFunc(machines, mayReportMore)
	}}
}
