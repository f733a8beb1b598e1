package reader

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// machine tracks the reports of one machine during a period. A host name can belong to several machines over time, each
// with its own identity key. Reports that are not signed with this machine's key are ignored, so a forged report shows
// up as a gap.
type machine struct {
	name            statement.HostName
	enrolled        statement.Time // when the machine first enrolled
	hostverify.Term                // the machine's latest enrolment
	// What was logged with the machine's removal: its last signed count of its reports, and whether it was silent.
	removal broker.ProposerChecks

	progress
}

// progress is what one pass over a machine's reports has found.
type progress struct {
	last         statement.Report // the report with the highest sequence number
	lastReportAt statement.Time   // when the machine's last report was logged
	// Some reports can overtake older ones. inOrder is the time of the last report that did not, so the machine has
	// sent everything up to this time.
	inOrder           statement.Time
	signsReportCounts bool // the host's agent is new enough to state how many reports it has made
	// The machine has sent all its reports from the period, as proved by inOrder having reached the period's end.
	isClosed bool
	// The scan must be repeated from an earlier time, to tell whether reports from the start of the period are missing.
	isUnrooted bool
	gaps       []verdict.Reason

	clock hostClock
	modes []modeChange
	// For each epoch (the number of the last restore that the machine knew of), the last report about a grant.
	lastInEpoch map[uint64]event.Header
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
	isLast     bool           // the final attempt; the scan will not be repeated from an earlier time
}

// see processes the next report that was logged under the machine's name.
//
// Package hostverify also looks for missing reports, but for one grant, and it keeps the reports in memory to do so. A
// period can have too many for that, so see compares each report only with the previous one.
func (m *machine) see(p pass, e *event.HostReported, signed statement.Opened) {
	r, isReport := signed.Body.(statement.Report)
	if !isReport || m.isClosed || r.Sequence <= m.last.Sequence || hostverify.CheckReporter(signed, m.name, m.Identity) != nil {
		return
	}

	missed := r.Sequence - m.last.Sequence - 1
	from := cmp.Or(m.last.At, m.enrolled)
	// A gap normally begins at the previous report. But if that report is from after the period, it may have overtaken
	// older reports. Let the gap then begin at the last report that was sent in order.
	if from >= p.end {
		from = m.inOrder
	}
	isLate := max(e.At, r.Created) >= p.since
	// This is the first report of the machine in this scan. The reports with lower sequence numbers need not be
	// missing, since they may have been logged before the scan began. So rely on e.Missed, the number that brokers
	// found missing.
	if m.last.Sequence == 0 && m.enrolled < p.from && missed > 0 {
		m.isUnrooted = isLate && !p.isLast
		missed = e.Missed
		from = 0
	}
	if isLate && missed > 0 {
		m.gaps = append(m.gaps, verdict.Reason{State: verdict.Incomplete, Code: hostverify.ReportsMissing, Host: m.name, From: from,
			Until: r.At, Text: hostverify.DescribeMissingReports(m.name, missed, from, r.At)})
	}

	m.last = r
	m.lastReportAt = e.At
	if r.What == statement.HostReady {
		m.signsReportCounts = hoststate.SignsReportCounts(r.Version)
		m.seeMode(min(max(r.At, m.clock.reached), e.At), r.Mode)
	}
	if r.Grant != "" {
		m.lastInEpoch[r.Epoch] = e.Header
	}
	for _, one := range r.Each() {
		m.clock.see(e.Header, one, m.inOrder)
		if hostverify.IsInTurn(one) {
			m.inOrder = min(one.At, e.At) // nothing happens after it was logged
			m.isClosed = m.isClosed || m.inOrder >= p.end
		}
	}
}

// maxSilence is the longest that a healthy host goes without sending a report. Even an idle host reports once a day.
const maxSilence = 2 * statement.Day

// machineScan is a reading of some machines' reports around the queried period.
type machineScan struct {
	all      []*machine     // sorted by name
	earliest statement.Time // events before this time are skipped, to avoid opening the archive for them
	scans    []*hostScan
}

// newMachineScan prepares to read the reports of the period's machines that had one of these sorted names.
func (s *Selection) newMachineScan(hosts []statement.HostName) (x machineScan, _ error) {
	if err := s.members.readAll(); err != nil {
		return x, err
	}
	for _, host := range hosts {
		x.all = append(x.all, machinesIn(host, s.members.all.Machines[host], s.Since, s.end())...)
	}

	if first := s.log.First(); first > 0 && first < s.auditLog.Head.Size && len(x.all) > 0 {
		e, err := s.event(first)
		if err != nil {
			return x, err
		}
		x.earliest = min(s.Since, e.Head().At+1)
	}
	x.scans = s.scansOf(x.all, x.earliest, false)
	return x, nil
}

// end returns the end of the period, or the current time if that is earlier.
func (s *Selection) end() statement.Time { return min(cmp.Or(s.Until, s.now), s.now) }

// readReports finishes a machineScan, and reads further back for the machines that need it.
func (s *Selection) readReports(x machineScan) error {
	horizon := s.end().Add(maxSilence)
	if err := s.scanHosts(x.scans, horizon); err != nil {
		return err
	}

	// A machine that was removed or dropped from its pool sends nothing more, so look for its last report in the skipped
	// days too.
	var departed []*machine
	for _, m := range x.all {
		if m.Until != broker.Never && m.last.Sequence == 0 && m.enrolled < x.earliest {
			departed = append(departed, m)
		}
	}
	err := s.scanHosts(s.scansOf(departed, 0, false), horizon)
	if errors.Is(err, ErrNeedsArchive) && !errors.Is(err, ErrFailed) { // unavailable, but not damaged
		// A partial scan may have missed the last report. Discard it, so that checkTail reports these machines as silent.
		for _, m := range departed {
			m.progress = progress{}
		}
	} else if err := s.logs.tolerateArchive(err); err != nil {
		return err
	}

	unrooted := lists.Keep(x.all, func(m *machine) bool { return m.isUnrooted })
	return s.scanHosts(s.scansOf(unrooted, x.earliest, true), horizon)
}

// scansOf returns scans that pass each of the machines' reports to machine.see. They start a few days before the queried
// period, but not before earliest. If isLast is set, they always start at earliest.
func (s *Selection) scansOf(all []*machine, earliest statement.Time, isLast bool) (scans []*hostScan) {
	for len(all) > 0 {
		p := pass{since: s.Since, end: s.end(), from: s.Since, isLast: isLast}
		n := 0
		for ; n < len(all) && all[n].name == all[0].name; n++ {
			all[n].progress = progress{lastInEpoch: map[uint64]event.Header{}}
			p.from = min(p.from, all[n].Until)
		}
		// Start at least two days before the period, and at least three days before now. The scan then includes a
		// readiness report from every host that was not silent for two days.
		p.from = max(earliest, min(p.from.Add(-maxSilence), s.now.Add(-maxSilence-statement.Day)))
		if isLast {
			p.from = earliest
		}
		scans = append(scans, p.scanOf(all[:n]))
		all = all[n:]
	}
	return scans
}

// scanOf returns a scan of one host name's reports. Several machines may have had that name over time, so the scan
// offers each report to all of them.
func (p pass) scanOf(machines []*machine) *hostScan {
	return &hostScan{host: machines[0].name, since: p.from, verifies: true, take: func(e event.Event) bool {
		reported, isReport := e.(*event.HostReported)
		if !isReport {
			return false
		}
		signed, _ := statement.Open(reported.Proof) // an invalid report is skipped, and so shows up as a gap
		for _, m := range machines {
			m.see(p, reported, signed)
		}
		// Stop once every machine has either sent all its reports from the period, or been removed. But continue for as
		// long as a machine's reports still appear, even if they are dated after its removal. That happens if the
		// brokers' clocks were ahead.
		mayReportMore := func(m *machine) bool { return !m.isClosed && max(m.Until, m.lastReportAt) >= reported.At }
		return !slices.ContainsFunc(machines, mayReportMore)
	}}
}
