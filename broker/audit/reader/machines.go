package reader

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// machine is one identity that was enrolled under a host's name, with what its reports have shown about a period. Only
// reports that it signed count, so a forged one leaves a gap.
type machine struct {
	name     statement.HostName
	identity statement.Key
	isInPool bool
	enrolled event.Header   // its first enrolment
	left     event.Event    // what took it off the list of hosts; nil while it is on it
	until    statement.Time // when it could last have been in use; zero while it is on the list

	progress
}

// progress is what one pass over a machine's reports has found.
type progress struct {
	last       statement.Report // the one with the highest number
	heard      statement.Time   // when that was logged
	hasTallies bool             // the version in its newest readiness report signs them
	isClosed   bool             // it has sent a later report in its turn
	isUnrooted bool             // the pass began too late to tell whether reports from the period precede its first
	gaps       []verdict.Reason
}

// machinesOf returns the machines that had a name, from the events by which they joined and left.
func machinesOf(name statement.HostName, events []event.Event) (all []*machine) {
	find := func(identity statement.Key) *machine {
		if i := slices.IndexFunc(all, func(m *machine) bool { return m.identity == identity }); i >= 0 {
			return all[i]
		}
		return nil
	}
	var listed *machine
	enrol := func(e event.Event, p statement.Proof) {
		enrolment := summary.Body[statement.Enrolment](p)
		m := find(enrolment.Identity)
		if m == nil {
			m = &machine{name: name, identity: enrolment.Identity, enrolled: e.Head(),
				isInPool: summary.Body[statement.HostToken](enrolment.Token).Pool != ""}
			all = append(all, m)
		}
		listed.leave(e, e.Head().At)
		listed, m.left, m.until = m, nil, 0
	}
	for _, ev := range events {
		switch e := ev.(type) {
		case *event.HostEnrolled:
			enrol(e, e.Proof)
		case *event.HostRenewed:
			enrol(e, e.Proof)
		case *event.HostRemoved:
			if m := cmp.Or(find(summary.Body[statement.Removal](e.Proof).Identity), listed); m != nil {
				m.leave(e, e.At)
				m.until = min(m.until, e.At)
			}
		case *event.HostDropped:
			if m := find(e.Identity); m != nil && m.isInPool { // for so long, it can return by itself
				m.leave(e, e.At.Add(statement.MaxPoolToken))
			}
		}
	}
	return all
}

// leave takes a machine off the list, if it is on it. The machine may be nil.
func (m *machine) leave(by event.Event, until statement.Time) {
	if m != nil && m.left == nil {
		m.left, m.until = by, until
	}
}

// wasThere reports whether the machine could have been in use at some time from since to end.
func (m *machine) wasThere(since, end statement.Time) bool {
	return m.enrolled.At <= end && (m.left == nil || m.until > since)
}

// isDoneAt reports whether no event after this one can tell more.
func (m *machine) isDoneAt(e event.Event) bool {
	return m.isClosed || m.left != nil && m.left.Head().Index <= e.Head().Index
}

// pass is a reading of hosts' reports about the period from since to end.
type pass struct {
	since, end statement.Time
	from       statement.Time // it reads the events from this time on
	isLast     bool           // no pass follows that begins earlier
}

// see takes the next report that was logged under the machine's name.
func (m *machine) see(p pass, e *event.HostReported, signed statement.Opened) {
	r, isReport := signed.Body.(statement.Report)
	if !isReport || m.isClosed || r.Sequence <= m.last.Sequence || hostverify.CheckReporter(signed, m.name, m.identity) != nil {
		return
	}
	missed, from := r.Sequence-m.last.Sequence-1, cmp.Or(m.last.At, m.enrolled.At)
	isLate := max(e.At, r.Created) >= p.since
	if m.last.Sequence == 0 && m.enrolled.At < p.from && missed > 0 { // the report before it was not read
		m.isUnrooted, missed, from = isLate && !p.isLast, e.Missed, 0
	}
	if isLate && missed > 0 {
		when := "before " + r.At.String()
		if from != 0 {
			when = fmt.Sprintf("between %s and %s", from, max(from, r.At))
		}
		m.gaps = append(m.gaps, verdict.Reason{State: verdict.Incomplete, Code: hostverify.ReportsMissing, Host: m.name, From: from,
			Until: r.At, Text: fmt.Sprintf("reports of %s are not in the audit log (%s): whole sessions may be missing", m.name, when)})
	}
	if m.last, m.heard = r, e.At; r.What == statement.HostReady {
		m.hasTallies = hoststate.SignsTallies(r.Version)
	}
	for _, one := range r.Each() {
		m.isClosed = m.isClosed || one.At >= p.end && hostverify.IsInTurn(one)
	}
}
