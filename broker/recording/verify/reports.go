package verify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// placed is a report with its place in a batch, whose number it has; 0 if it was sent alone.
type placed struct {
	statement.Report
	place int
}

// order says where a report stands among those of its machine.
type order struct {
	sequence uint64
	place    int
}

func (r placed) order() order { return order{r.Sequence, r.place} }

func byOrder(r placed, o order) int {
	return cmp.Or(cmp.Compare(r.Sequence, o.sequence), cmp.Compare(r.place, o.place))
}

// readReports gives each machine the reports that it signed, in the order of their numbers.
func (a *Access) readReports(in Input) {
	for _, e := range in.Events {
		reported, is := e.(*event.HostReported)
		if !is || in.Host != "" && reported.Host != in.Host {
			continue
		}
		err := a.addReport(reported.Proof)
		if err == nil {
			continue
		}
		var claimed placed
		_ = statement.DecodeStrict(reported.Proof.Payload, &claimed.Report) // what does not decode is about nothing
		// Another forged report only leaves a hole.
		if a.isAbout(claimed) {
			a.remark(Remark{Host: reported.Host, Session: claimed.Session, From: reported.At}.saying(Forged,
				"the report %q of %s in event %d is forged: %v", claimed.What, reported.Host, reported.Index, err))
		}
	}
	for _, m := range a.machines {
		slices.SortStableFunc(m.reports, func(x, y placed) int { return byOrder(x, y.order()) })
	}
}

func (a *Access) addReport(p statement.Proof) error {
	r, o, err := broker.OpenStatement[statement.Report](a.chain, p)
	if err != nil {
		return err
	}
	m := a.machines[machineKey{r.Host, o.Signers[0].Key}]
	if m == nil {
		return fmt.Errorf("it is signed by %s, which was never enrolled as that host", o.Signers[0].Key.Fingerprint())
	}
	for place, one := range r.Each() {
		m.reports = append(m.reports, placed{one, place})
	}
	return nil
}

// judgeHost finds the recordings of one host, and says what else the host should have sent.
func (a *Access) judgeHost(host statement.HostName, listed []Listed) {
	var covered []*machine
	isAccountedFor := a.Grant == nil || !slices.Contains(a.Grant.Hosts, host)
	for _, m := range a.machinesOf(host) {
		hasReported := slices.ContainsFunc(m.reports, a.isAbout)
		isAccountedFor = isAccountedFor || a.changedWhileWaiting(m)
		switch err := a.checkCovers(m); {
		case err == nil && (hasReported || a.entry == "" && m.enrolled <= a.Until):
			covered, isAccountedFor = append(covered, m), true
		case err != nil && slices.ContainsFunc(m.reports, func(r placed) bool { return a.isAbout(r) && r.Session != "" }):
			a.remark(Remark{Host: host}.saying(OutsideGrant, "%s reports sessions of %s, which are not shown: %v", host, a.ID, err))
			isAccountedFor = true
		}
	}
	for _, m := range covered {
		a.addAnchored(m)
	}
	a.addListed(host, covered, listed)
	if !isAccountedFor {
		a.remark(Remark{Host: host}.saying(ReportsMissing,
			"the audit log has no valid enrolment of %s for the time of %s, so nothing is known about that host", host, a.ID))
	}
	for _, m := range covered {
		if m.doubt != nil {
			a.remark(Remark{Host: host}.saying(Unconfirmed, "the identity of %s is not confirmed: %v", host, m.doubt))
		}
		a.checkNumbers(m)
		a.checkSessions(m)
	}
}

// changedWhileWaiting reports whether a machine went or came between the request and the grant's beginning. No machine
// of its name had the access then: a grant names no host that was admitted after its request.
func (a *Access) changedWhileWaiting(m *machine) bool {
	return m.retired >= a.Grant.Asked && m.retired < a.From || m.Admitted > a.Grant.Asked && m.enrolled <= a.From
}

// checkNumbers looks for holes in a machine's reports, from the last one that it signed before the access to the first
// that shows the access to be over. Brokers who hide a whole session cannot hide that.
func (a *Access) checkNumbers(m *machine) {
	first, last, isEnded, isBehind := 0, len(m.reports), false, false
	previous := placed{Report: statement.Report{At: m.enrolled}}
	for i, r := range m.reports {
		switch {
		case a.isAbout(r) && r.IsEndAhead():
			last, isEnded, isBehind = len(m.reports), false, true
		case a.isAbout(r) && isEnded:
			last = i + 1
		case isEnded:
		case isBehind && !(a.isAbout(r) && r.What == statement.GrantEnded): // a later time proves nothing: others overtake too
		case a.isEndedBy(r):
			last, isEnded = i+1, true
		case a.beginsAfter(r):
			first, previous = i+1, r
		}
	}
	for _, r := range m.reports[first:last] {
		if r.Sequence > previous.Sequence+1 {
			hole := Remark{Host: m.Name, First: previous.Sequence + 1, Last: r.Sequence - 1, From: previous.At, Until: r.At}
			reports, are := numbered("report", hole.First, hole.Last)
			a.remark(hole.saying(ReportsMissing, "%s of %s %s not in the audit log (%s): whole sessions may be missing",
				reports, m.Name, are, period(hole.From, hole.Until)))
		}
		previous = r
	}
	silent := Remark{Host: m.Name, From: previous.At}
	switch {
	case isEnded:
	case isBehind && a.isOver():
		a.remark(Remark{Host: m.Name}.saying(ReportsMissing,
			"%s reported the end of %s ahead of earlier reports, some of which have not arrived: whole sessions may "+
				"be missing", m.Name, a.ID))
	case isBehind:
		a.remark(silent.saying(Running, "%s reported the end of %s ahead of earlier reports: more may arrive", m.Name, a.ID))
	case a.isOver():
		a.remark(silent.saying(ReportsMissing, "%s has not reported since %s, and never reported the end of %s: "+
			"whole sessions may be missing",
			m.Name, previous.At, a.ID))
	default:
		a.remark(silent.saying(Running, "%s has not reported the end of %s: more may arrive", m.Name, a.ID))
	}
}

// beginsAfter reports whether all sessions of the access have higher numbers than this report.
func (a *Access) beginsAfter(r placed) bool {
	if a.entry != "" {
		return r.What == statement.HostEntered && a.isAbout(r)
	}
	return r.Created < a.From && !a.isAbout(r)
}

func (a *Access) isEndedBy(r placed) bool {
	return a.isAbout(r) && (r.What == statement.GrantEnded || r.What == statement.HostLeft) ||
		a.entry == "" && r.At > a.Until.Add(Slack)
}

// checkSessions names the sessions without a recording.
func (a *Access) checkSessions(m *machine) {
	for _, r := range m.reports {
		if !a.isAbout(r) {
			continue
		}
		about := Remark{Host: m.Name, Session: r.Session, From: r.At}
		switch opened := m.opening(r.Session, r.order()); {
		case r.What == statement.SessionOpened && a.recordsUnder(r.Policy) && a.countRecordings(m, r) == 0:
			a.remark(a.withoutRecording(about, r, m.closing(r)))
		case r.What == statement.CommandRan && opened.Grant != "" && opened.Grant != a.ID:
			a.remark(about.saying(Elsewhere, "sudo run %s on %s at %s is recorded under %s", r.Session, m.Name, r.At, opened.Grant))
		case r.What == statement.CommandRan && r.Session == "" && a.recordsUnder(r.Policy) && !a.hasSudoAt(m, r.At):
			a.remark(about.saying(Unrecorded, "a sudo run on %s at %s has no session and no recording: %s",
				m.Name, r.At, r.Command))
		case r.What == statement.ReportsSummed:
			about.From, about.Until = r.Sum.From, r.At
			a.remark(about.saying(Summed, "%s had used up its daily budget, and sent only totals %s (logins: %d, "+
				"sudo runs: %d): a session without a recording would not be detected", m.Name, period(about.From, about.Until), r.Sum.Logins, r.Sum.Runs))
		case r.What == statement.HostLeft && a.chain.Until(r.Policy.Revision).Current().Recordings != nil:
			a.checkEntry(about, m, r)
		}
	}
}

func (a *Access) recordsUnder(ref statement.PolicyRef) bool {
	return a.Grant != nil && a.chain.Until(ref.Revision).Current().Roles[a.Grant.Role].Record != policy.RecordNone
}

// hasSudoAt reports whether a recorded sudo run began at about a time. After a restart the agent reports a command
// without its session.
func (a *Access) hasSudoAt(m *machine, at statement.Time) bool {
	return slices.ContainsFunc(a.Recordings, func(rec *Recording) bool {
		return rec.Host == m.Name && rec.Service != serviceLogin && rec.Began >= at.Add(-reportDelay) && rec.Began <= at.Add(reportDelay)
	})
}

// countRecordings counts those of the session that a report opens, or of an entry.
func (a *Access) countRecordings(m *machine, opened placed) (n int) {
	for _, rec := range a.Recordings {
		if rec.Host == m.Name && rec.Session == opened.Session && (a.entry != "" || rec.opened == opened.order()) {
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
		return about.saying(Running, "%s has no recording yet", what)
	case opened.Service != serviceLogin:
		return about.saying(Unrecorded, "%s has no recording", what)
	case slices.Contains(a.Grant.Permit, policy.PortForwarding):
		return about.saying(NoCommand, "%s has no recording: a login that only forwards ports is not recorded", what)
	default:
		return about.saying(Unrecorded, "%s has no recording: it ran no command, or the host could not record it", what)
	}
}

// checkEntry compares an entry's recordings with those of sudo that the report of its end lists.
func (a *Access) checkEntry(about Remark, m *machine, left placed) {
	made := 0
	for _, item := range left.Items {
		if strings.HasPrefix(item, statement.ItemRecording) {
			made++
		}
		if what, is := strings.CutPrefix(item, statement.ItemMissing); is {
			a.remark(about.saying(Gap, "%s reports that part of %s is missing: %s", m.Name, a.ID, what))
		}
	}
	shared := map[statement.RecordingID]string{} // sudo cannot tell entries apart that overlap
	for _, r := range m.reports {
		if r.Anchor != nil && r.Grant == "" && r.Session != a.entry && r.At >= a.From && r.At <= left.At.Add(Slack) {
			shared[r.Anchor.ID] = r.Session + "@" + string(m.Name)
		}
	}
	switch sent := a.countRecordings(m, left); {
	case sent >= made:
	case sent+len(shared) >= made:
		a.remark(about.saying(Elsewhere, "%d of the %d recordings of %s are stored under another session that was "+
			"open at the same time: %s",
			made-sent, made, a.ID, strings.Join(slices.Compact(slices.Sorted(maps.Values(shared))), ", ")))
	case a.now < left.At.Add(reportDelay):
		a.remark(about.saying(Running, "%s has not sent all recordings of %s yet", m.Name, a.ID))
	default:
		a.remark(about.saying(Unrecorded, "%d of the %d recordings of %s are only on %s: pim-ssh show %s", made-sent, made, a.ID,
			m.Name, a.ID))
	}
}

const serviceLogin = "sshd"

// opening returns the last report before another that opens a session of a name: a host may use a name again.
func (m *machine) opening(session string, before order) placed {
	end, _ := slices.BinarySearchFunc(m.reports, before, byOrder)
	for _, r := range slices.Backward(m.reports[:end]) {
		if r.What == statement.SessionOpened && r.Session == session {
			return r
		}
	}
	return placed{}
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
