package accesscheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// placed is a host's report, together with its position in the batch in which the host sent it. The position is needed
// for ordering, because all reports in a batch have the same sequence number. It is 0 for a report that was sent alone.
type placed struct {
	statement.Report
	place int
}

// order is the position of a report among all reports of its machine.
type order struct {
	sequence uint64
	place    int
}

func (r placed) order() order { return order{r.Sequence, r.place} }

func byOrder(r placed, o order) int {
	return cmp.Or(cmp.Compare(r.Sequence, o.sequence), cmp.Compare(r.place, o.place))
}

// machine holds one enrolled machine's verified reports and sessions.
type machine struct {
	hostverify.Reporter
	Name    statement.HostName
	reports []placed       // the contents of Reporter.Reports
	own     map[order]bool // the sessions of the grant being verified, keyed by their SessionOpened report's position
}

// machineOf collects one machine's reports, and works out which of its sessions belong to the grant being verified.
func (a *Access) machineOf(from hostverify.Reporter) *machine {
	m := &machine{Reporter: from, Name: from.Host.Name(), own: map[order]bool{}}
	for _, r := range from.Reports {
		m.reports = append(m.reports, placed{r.Body(), r.Place()})
	}

	// A session belongs to this grant if it was opened under the grant, or if the grant allowed a sudo command in the
	// session.
	//
	// The second rule is for hosts up to release 0.3.0. If several grants apply, those hosts report the session under
	// the grant that ends first. Only their report of the command names the right grant.
	for _, r := range m.reports {
		switch {
		case a.Grant == nil || !a.isAbout(r) || r.Session == "":
		case r.What == statement.SessionOpened:
			m.own[r.order()] = true
		case r.What == statement.CommandRan:
			m.own[m.opening(r.Session, r.order()).order()] = true
		}
	}
	delete(m.own, order{})
	return m
}

// isInOwnSession reports whether a report is about a session that belongs to the access being verified. That can be
// true even if the report names a different grant.
func (m *machine) isInOwnSession(r placed) bool {
	if r.What != statement.SessionOpened {
		r = m.sessionOf(r)
	}
	return m.own[r.order()]
}

// checkHosts finds the recordings and the unrecorded sessions of every host.
//
// It empties a.Recordings before each host, and joins the results at the end. checkHost searches that list, and would
// get slower with every host if the list kept growing.
func (a *Access) checkHosts(listed []Listed) {
	machinesOf := map[statement.HostName][]*machine{}
	listedOf := map[statement.HostName][]Listed{}
	for _, m := range a.machines {
		machinesOf[m.Name] = append(machinesOf[m.Name], m)
	}
	for _, l := range listed {
		listedOf[l.Host] = append(listedOf[l.Host], l)
	}

	var all []*Recording
	for _, host := range a.hosts {
		a.Recordings = nil
		a.checkHost(host, machinesOf[host], listedOf[host])
		all = append(all, a.Recordings...)
	}
	a.Recordings = all
}

// checkHost finds the recordings of one host, and the sessions that have none.
func (a *Access) checkHost(host statement.HostName, machines []*machine, listed []Listed) {
	for _, m := range machines {
		a.addAnchored(m)
	}
	a.addListed(host, machines, listed)
	for _, m := range machines {
		a.checkSessions(m)
	}
}

// checkSessions adds a remark for each session that should have a recording but has none.
func (a *Access) checkSessions(m *machine) {
	for _, r := range m.reports {
		if !a.isAbout(r) {
			continue
		}
		about := Remark{Host: m.Name, Session: r.Session, From: r.At}
		switch opened := m.opening(r.Session, r.order()); {
		case summary.IsApprovedRun(r.Report) && a.Grant != nil && r.Command != a.Grant.Command:
			a.remark(about.withText(OutsideGrant, "%s ran %q, which %s does not allow", m.Name, r.Command, a.ID))
		case r.What == statement.SessionOpened && a.recordsUnder(r.Policy) && a.countRecordings(m, r) == 0 && !a.isIdle(m, r):
			a.remark(a.withoutRecording(about, r, m.closing(r)))
		case r.What == statement.CommandRan && r.Session != "" && !a.isAbout(opened) && a.recordsUnder(r.Policy) &&
			(opened.Sequence == 0 || a.countRecordings(m, opened) == 0):
			a.remark(about.withText(Elsewhere, "sudo run %s on %s at %s began under %s, and no recording of it was found",
				r.Session, m.Name, r.At, cmp.Or(opened.Grant, "another grant")))
		case r.What == statement.CommandRan && r.Session == "" && a.recordsUnder(r.Policy) && !a.hasSudoAt(m, r.At):
			a.remark(about.withText(Unrecorded, "a sudo run on %s at %s has no session and no recording: %s",
				m.Name, r.At, r.Command))
		case r.LeavesWork():
			a.remark(about.withText(WorkLeft, "%s reports: %s", m.Name, strings.Join(statement.NotesIn(r.Report), "; ")))
		case r.What == statement.HostLeft && a.chain.Until(r.Policy.Revision).Current().Recordings != nil:
			a.checkBreakglassSession(about, m, r)
		}
	}
}

// isIdle reports whether a login under a grant for one command did not start it, and so has nothing to record.
func (a *Access) isIdle(m *machine, opened placed) bool {
	return a.Grant.Command != "" && !slices.ContainsFunc(m.reports, func(r placed) bool {
		return summary.IsApprovedRun(r.Report) && r.Session == opened.Session
	})
}

func (a *Access) recordsUnder(ref statement.PolicyRef) bool {
	return a.Grant != nil && a.chain.Until(ref.Revision).Current().Roles[a.Grant.Role].Record != policy.RecordNone
}

// hasSudoAt reports whether a sudo recording on the machine began at about the given time, give or take reportDelay. A
// command is normally matched to its recording by session ID. But after the agent restarts, a command's report may have
// no session ID, so the time is used instead.
func (a *Access) hasSudoAt(m *machine, at statement.Time) bool {
	return slices.ContainsFunc(a.Recordings, func(rec *Recording) bool {
		return rec.Host == m.Name && rec.Service != serviceLogin && rec.Began >= at.Add(-reportDelay) && rec.Began <= at.Add(reportDelay)
	})
}

// countRecordings counts the recordings of one session on a machine. For a grant, pass the session's SessionOpened
// report. For a break-glass session, any report about the session will do.
func (a *Access) countRecordings(m *machine, opened placed) (n int) {
	for _, rec := range a.Recordings {
		if rec.Host == m.Name && rec.Session == opened.Session && (a.breakglass != "" || rec.opened == opened.order()) {
			n++
		}
	}
	return n
}

func (a *Access) withoutRecording(about Remark, opened, closed placed) Remark {
	about.Until = closed.At
	what := "sudo run"
	if opened.Service == serviceLogin {
		what = "login"
	}
	what = fmt.Sprintf("%s %s as %s on %s at %s", what, opened.Session, opened.Account, opened.Host, opened.At)

	switch {
	case a.now < opened.At.Add(reportDelay):
		return about.withText(Running, "%s has no recording yet", what)
	case opened.Service != serviceLogin:
		return about.withText(Unrecorded, "%s has no recording", what)
	case slices.Contains(a.Grant.Permit, policy.PortForwarding):
		return about.withText(NoCommand, "%s has no recording: a login that only forwards ports is not recorded", what)
	default:
		return about.withText(Unrecorded, "%s has no recording: it ran no command, or the host could not record it", what)
	}
}

// checkBreakglassSession checks that the host uploaded all recordings of a break-glass session. The "left" argument is
// the host's report of the session's end, which lists the recordings that were made.
func (a *Access) checkBreakglassSession(about Remark, m *machine, left placed) {
	made := 0
	for _, item := range left.Items {
		if strings.HasPrefix(item, statement.ItemRecording) {
			made++
		}
		if what, is := strings.CutPrefix(item, statement.ItemMissing); is {
			a.remark(about.withText(Gap, "%s reports that part of %s is missing: %s", m.Name, a.ID, what))
		}
	}

	// Some of this session's recordings may be stored under other break-glass sessions from the same period, so collect
	// the recordings of those too. When sessions overlap, hosts up to release 0.4.0 store a recording only under the
	// first session.
	shared := map[statement.RecordingID]string{}
	for _, r := range m.reports {
		if r.Anchor != nil && r.Grant == "" && r.Session != a.breakglass && r.At >= a.From && r.At <= left.At.Add(Slack) {
			shared[r.Anchor.ID] = r.Session + "@" + string(m.Name)
		}
	}

	switch sent := a.countRecordings(m, left); {
	case sent >= made:
	case sent+len(shared) >= made:
		a.remark(about.withText(Elsewhere, "%d of the %d recordings of %s are stored under another session that was "+
			"open at the same time: %s",
			made-sent, made, a.ID, strings.Join(slices.Compact(slices.Sorted(maps.Values(shared))), ", ")))
	case a.now < left.At.Add(reportDelay):
		a.remark(about.withText(Running, "%s has not sent all recordings of %s yet", m.Name, a.ID))
	default:
		a.remark(about.withText(Unrecorded, "%d of the %d recordings of %s are only on %s: pim-ssh show %s", made-sent, made, a.ID,
			m.Name, a.ID))
	}
}

const serviceLogin = "sshd"

// opening returns the last SessionOpened report for a session ID before the given position. The position matters
// because a host may reuse session IDs.
func (m *machine) opening(session string, before order) placed {
	end, _ := slices.BinarySearchFunc(m.reports, before, byOrder)
	for i := end - 1; i >= 0; i-- { // by index, because a report is too large to copy at each step
		if r := &m.reports[i]; r.What == statement.SessionOpened && r.Session == session {
			return *r
		}
	}
	return placed{}
}

// sessionOf returns the SessionOpened report of the session that r belongs to.
//
// It compares timestamps as well as session IDs, because the report with a recording's hash can arrive out of order.
// After a reboot it can be so late that a new session has already reused the ID. From hosts up to release 0.3.0, it can
// also arrive before the session's own SessionOpened report.
func (m *machine) sessionOf(r placed) placed {
	hadBegun := func(s placed) bool {
		return s.What == statement.SessionOpened && s.Session == r.Session && s.At <= r.At
	}
	end, _ := slices.BinarySearchFunc(m.reports, r.order(), byOrder)
	for _, s := range slices.Backward(m.reports[:end]) {
		if hadBegun(s) {
			return s
		}
	}
	if i := slices.IndexFunc(m.reports[end:], hadBegun); i >= 0 {
		return m.reports[end+i]
	}
	// By the timestamps, r is older than every session with its ID, so the host's clock must have been set back. Ignore
	// the timestamps, and use the last such session that was reported before r.
	return m.opening(r.Session, r.order())
}

// closing returns the report that closes a session; the zero report if there is none.
func (m *machine) closing(opened placed) placed {
	start, _ := slices.BinarySearchFunc(m.reports, opened.order(), byOrder)
	for _, r := range m.reports[start:] {
		if r.What == statement.SessionClosed && r.Session == opened.Session && opened.Session != "" {
			return r
		}
	}
	return placed{}
}
