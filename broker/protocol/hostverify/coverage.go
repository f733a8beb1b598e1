package hostverify

import (
	"fmt"
	"maps"
	"slices"
	"sort"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// Slack is how far the times in a host's reports may lie outside a grant's window, to allow for clock skew.
const Slack = 2 * broker.MaxAhead

// The reasons why the audit of a grant or break-glass session (a Coverage) may fail to verify.
const (
	Unapproved     verdict.Code = "unapproved"      // nothing proves the grant or break-glass session
	OutsideGrant   verdict.Code = "outside-grant"   // a host reports sessions of a grant that did not cover it
	Unconfirmed    verdict.Code = "unconfirmed"     // brokers could have made up a host's enrolment
	ReportsMissing verdict.Code = "reports-missing" // whole sessions may be missing
	Summed         verdict.Code = "summed"          // a host sent only counts of its sessions, not a report of each
	Running        verdict.Code = "running"         // a host has not reported the end yet, but is not overdue
	HostsUnknown   verdict.Code = "hosts-unknown"   // the grant's labels may match hosts that were not audited
)

// Coverage is the result of auditing one grant or break-glass session: what hosts have reported about it, and what is
// missing. It has nothing to do with Unix accounts.
type Coverage struct {
	id          string
	grant       *Grant   // nil for a break-glass session
	breakglass  string   // the host's ID for the break-glass session
	entered     *machine // the machine on which that session took place
	from, until statement.Time
	now         statement.Time

	names     []statement.HostName
	reporters []Reporter
	gaps      []Gap
}

// Reporter is a machine whose reports an audit examined. Either the audited grant was valid on the machine, or the
// audited break-glass session took place there.
type Reporter struct {
	Host    Host
	Retired statement.Time // when the host was removed or its name reused; zero if never
	Last    uint64         // the last sequence number that was checked for gaps

	// Reports holds the host's reports about the audited grant or break-glass session, sorted by sequence number. If
	// one of them is about a session, all other reports about that session are included too. A break-glass audit also
	// includes the reports about every session recording that belongs to no grant.
	Reports []Report
}

// Gap is something missing or wrong in the hosts' reports about a grant or break-glass session.
type Gap struct {
	verdict.Reason
	First, Last uint64 // the numbers of the missing reports, if they are known
}

// Coverage audits a grant: it checks that none of the hosts' reports about the grant is missing.
//
// Every host on which the grant was valid must show that it has nothing more to report. The host does so by reporting
// the end of the grant, or by reporting a later event after it has sent all earlier reports. There must also be no gap
// in the host's sequence numbers, from its last report before the grant up to that final report.
//
// If the argument "only" is not empty, the audit is limited to that host.
func (f *Fleet) Coverage(g Grant, now statement.Time, only statement.HostName) Coverage {
	a := Coverage{id: string(g.Body().ID), grant: &g, from: g.from, until: g.until, now: now}
	if len(g.proofs) == 0 {
		a.add(Gap{}, Unapproved, "%v", errNoGrant)
		return a
	}

	named, isByLabel := g.hosts()
	slices.Sort(named)
	names := []statement.HostName{only}
	if only == "" {
		names = slices.AppendSeq(slices.Clone(named), maps.Keys(f.reporters[a.id]))
		if isByLabel {
			names = slices.AppendSeq(names, maps.Keys(f.machines))
		}
		names = lists.SortedSet(names)
	}

	for _, name := range names {
		_, isNamed := slices.BinarySearch(named, name)
		f.addHost(&a, name, isNamed, isByLabel)
	}

	if isByLabel && only == "" && !f.hasAllHosts {
		a.add(gapIn("", a.from, a.until), HostsUnknown, "%s selects hosts by label, and only those that reported on it "+
			"were checked", a.id)
	}
	return a
}

// BreakglassCoverage is like Coverage, but for a break-glass or console session. If two machines with the host's name reported
// that session ID, the later one is used.
func (f *Fleet) BreakglassCoverage(host statement.HostName, session string, now statement.Time) Coverage {
	a := Coverage{id: session + "@" + string(host), breakglass: session, now: now}
	for _, m := range f.machines[host] {
		for _, i := range m.index[topic{session: session}] {
			switch r := &m.reports[i].body; {
			case !a.isAbout(r):
			case r.What == statement.HostEntered:
				a.entered = m
				a.from = r.At
				a.until = 0
			case r.What == statement.HostLeft && m == a.entered:
				a.until = r.At
			}
		}
	}

	if a.from == 0 {
		a.until = 0
		a.add(gapIn(host, 0, 0), Unapproved, "the audit log has no report of %s signed by %s", a.id, host)
		return a
	}
	f.addHost(&a, host, false, false)
	return a
}

// addHost audits every machine that has had the given host name. It adds their reports to the audit result a, and notes
// any reports that are missing.
func (f *Fleet) addHost(a *Coverage, name statement.HostName, isNamed, isByLabel bool) {
	isAccountedFor := !isNamed
	isConcerned := isNamed
	hasEnded := map[statement.Key]bool{} // a machine remembers the end of a grant when it replaces its identity
	for _, m := range f.machines[name] {
		own := a.ownReports(m)
		endedBefore := hasEnded[m.host.claim.token.body.Replaces]
		hasEnded[m.host.Identity()] = endedBefore || slices.ContainsFunc(own, func(i int) bool { return m.reports[i].body.What == statement.GrantEnded })
		isSelected := isByLabel && a.grant.selects(m.host) && f.terms[name].wasPresent(m.host.Identity(), a.grant.Body().Asked, a.until)
		if !isNamed && !isSelected && len(own) == 0 {
			continue
		}

		retired := f.retired(m)
		isAccountedFor = isAccountedFor || a.changedWhileWaiting(m, retired)
		hadLeft := retired != 0 && retired < a.from
		owesAccount := m.enrolled <= a.until && !hadLeft && !endedBefore
		switch err := a.checkCovers(m, retired); {
		case err == nil && (len(own) > 0 || owesAccount):
			isAccountedFor = true
			isConcerned = true
			if doubt := m.host.Doubt(); doubt != nil {
				a.add(gapIn(name, 0, 0), Unconfirmed, "the identity of %s is not confirmed: %v", name, doubt)
			}
			last := a.checkNumbers(m, own, f.terms[name].Of(m.host.Identity()).current().LastReport)
			a.reporters = append(a.reporters, Reporter{m.host, retired, last, a.relatedReports(m, own)})
			a.checkSums(m, own)
		case err != nil && slices.ContainsFunc(own, func(i int) bool { return m.reports[i].body.Session != "" }):
			isAccountedFor = true
			isConcerned = true
			a.add(gapIn(name, 0, 0), OutsideGrant, "%s reports sessions of %s, which are not shown: %v", name, a.id, err)
		}
	}

	if !isAccountedFor {
		a.add(gapIn(name, 0, 0), ReportsMissing,
			"the audit log has no valid enrolment of %s for the time of %s, so nothing is known about that host", name, a.id)
	}
	if isConcerned {
		a.names = append(a.names, name)
	}
}

// ownReports returns the indexes in m.reports of the reports about a's grant or break-glass session.
func (a *Coverage) ownReports(m *machine) []int {
	if a.grant != nil {
		return m.index[topic{grant: a.id}]
	}
	if m != a.entered {
		return nil
	}
	return lists.Keep(m.index[topic{session: a.breakglass}], func(i int) bool { return a.isAbout(&m.reports[i].body) })
}

// relatedReports takes the indexes in m.reports of the reports about the audited access. It returns those reports, plus
// any others about the same sessions; see Reporter.Reports.
func (a *Coverage) relatedReports(m *machine, own []int) (related []Report) {
	topics := map[topic]bool{{isBreakglassAnchor: a.grant == nil}: true}
	for _, i := range own {
		topics[topic{session: m.reports[i].body.Session}] = true
	}
	positions := slices.Clone(own)
	for t := range topics {
		positions = append(positions, m.index[t]...)
	}
	for _, i := range lists.SortedSet(positions) {
		related = append(related, m.reports[i])
	}
	return related
}

// changedWhileWaiting reports whether a machine was removed, replaced or enrolled after the request but before the
// grant began. The grant was then never usable under that host name. The old machine was already gone, and a new
// machine refuses grants that were requested before it was admitted.
func (a *Coverage) changedWhileWaiting(m *machine, retired statement.Time) bool {
	asked := a.grant.Body().Asked
	return (retired >= asked && retired < a.from) || (m.host.claim.token.body.AdmittedAt() > asked && m.enrolled <= a.from)
}

func (a *Coverage) checkCovers(m *machine, retired statement.Time) error {
	if retired != 0 && retired.Add(Slack) < a.from {
		return fmt.Errorf("that host was removed or replaced at %s, before %s began", retired, a.id)
	}
	if a.grant == nil {
		return nil
	}
	return a.grant.CheckHost(m.host)
}

// checkNumbers looks for gaps in the sequence numbers of a machine's reports. If brokers hid a whole session, they
// would leave such a gap.
//
// The check runs from the last report before the audited access began, to the first report which shows that the access
// is over. An identity that was replaced has no report after lastReport. The result is the last sequence number that
// was checked.
//
// The audit log's reader finds gaps too, for a whole period (machine.see). That is a separate check because its input
// differs. It sees each report once, in the order of the log, and may start in the middle of a machine's reports. This
// one has the reports in memory, sorted, and can go back and forth to find where one access begins and ends.
func (a *Coverage) checkNumbers(m *machine, own []int, lastReport *uint64) uint64 {
	name := m.host.Name()
	first, last, closing := a.span(m, own)
	sequence := uint64(0)
	at := m.enrolled
	if first > 0 {
		sequence = m.reports[first-1].body.Sequence
		at = m.reports[first-1].body.At
	}

	for i := first; i < last; i++ {
		r := &m.reports[i].body
		if r.Sequence > sequence+1 {
			hole := gapIn(name, at, r.At)
			hole.First = sequence + 1
			hole.Last = r.Sequence - 1
			a.add(hole, ReportsMissing, "%s", DescribeMissingReports(name, r.Sequence-hole.First, at, r.At))
		}
		sequence = r.Sequence
		at = r.At
	}

	silent := gapIn(name, at, 0)
	isOver := a.until != 0 && a.now > a.until.Add(Slack)
	switch {
	case closing.IsClosed(), lastReport != nil && sequence >= *lastReport:
	case closing.isEnded:
		a.add(silent, Running, "%s has not reported the command of a sudo run that began just before the end of %s: "+
			"more may arrive", name, a.id)
	case closing.isBehind && isOver:
		a.add(gapIn(name, 0, 0), ReportsMissing, "%s reported the end of %s ahead of earlier reports, some of which have "+
			"not arrived: whole sessions may be missing", name, a.id)
	case closing.isBehind:
		a.add(silent, Running, "%s reported the end of %s ahead of earlier reports: more may arrive", name, a.id)
	case isOver:
		a.add(silent, ReportsMissing, "%s has not reported since %s, and never reported the end of %s: whole sessions "+
			"may be missing", name, at, a.id)
	default:
		a.add(silent, Running, "%s has not reported the end of %s: more may arrive", name, a.id)
	}
	return sequence
}

// DescribeMissingReports returns a message for the user which says that some of a host's reports from the given period are
// missing. The period's start (from) is zero if it is unknown.
func DescribeMissingReports(host statement.HostName, skipped uint64, from, until statement.Time) string {
	when := "before " + until.String()
	if from != 0 {
		when = fmt.Sprintf("between %s and %s", from, max(from, until))
	}
	if skipped >= statement.UnknownReports {
		return fmt.Sprintf("%s seems to have stopped uncleanly, as in a power cut (%s): an unknown number of its reports may be missing, "+
			"including whole sessions", host, when)
	}
	return fmt.Sprintf("the audit log lacks %d of the reports of %s (%s): whole sessions may be missing", skipped, host, when)
}

// span returns the range m.reports[first:last] that covers the audited grant or break-glass session. The caller checks
// that range for missing sequence numbers. The result c tells whether the host has finished reporting on the grant or
// session.
func (a *Coverage) span(m *machine, own []int) (first, last int, c *Closing) {
	c = NewClosing(a.id, a.until)
	c.breakglass = a.breakglass
	c.hasSudo = a.grant != nil && len(a.grant.Body().Sudo) > 0
	first = a.firstSinceStart(m, own)

	lastOwn := -1
	for _, i := range own {
		// The range must reach the last report of activity under the grant or break-glass session. Reports of refused
		// sessions and of changes left behind do not count, because they can arrive long after the grant has ended.
		if what := m.reports[i].body.What; what != statement.ResidueFound && what != statement.SessionRefused {
			lastOwn = i
		}
	}

	// Extend the range until the host has finished reporting. Along the way, drop reports from before the grant off the
	// start of the range. Stop dropping them once a report shows that the grant has begun: from then on, an earlier
	// date just means that the host's clock was set back.
	hasBegun := false
	for last = first; last < len(m.reports) && (last <= lastOwn || !c.IsClosed()); last++ {
		r := &m.reports[last].body
		c.See(r)
		hasBegun = hasBegun || (r.Grant == a.id && r.Created >= a.from)
		if !hasBegun && !c.isEnded && !c.isBehind && a.beginsAfter(r) {
			first = last + 1
		}
	}
	return first, last, c
}

// beginsAfter reports whether the access began at or after report r, so that gaps before r are irrelevant.
func (a *Coverage) beginsAfter(r *statement.Report) bool {
	if a.grant == nil {
		return a.isAbout(r) && r.What == statement.HostEntered
	}
	return !a.isAbout(r) && r.Created < a.from
}

// firstSinceStart returns the index in m.reports at which the audit starts. For a break-glass session, that is the
// session's first report. For a grant, it is the first report that is about the grant or was signed after the window
// began.
func (a *Coverage) firstSinceStart(m *machine, own []int) int {
	if a.grant == nil {
		return own[0]
	}
	at := sort.Search(len(m.reports), func(i int) bool { return m.reports[i].body.Created >= a.from })
	if len(own) > 0 {
		at = min(at, own[0])
	}
	// If the host's clock was ever set back, the reports are not sorted by time, and the binary search may have landed
	// too late.
	for at > 0 && m.reports[at-1].body.Created >= a.from {
		at--
	}
	return at
}

// checkSums marks the audit as incomplete for each period in which the host was over its daily budget. In such a
// period, the host sent only counts of logins and sudo runs instead of individual reports.
func (a *Coverage) checkSums(m *machine, own []int) {
	for _, i := range own {
		if r := &m.reports[i].body; r.What == statement.ReportsSummed {
			a.add(gapIn(r.Host, r.Sum.From, r.At), Summed, "%s had used up its daily budget, and sent only totals between "+
				"%s and %s (logins: %d, sudo runs: %d): a session without a recording would not be detected",
				r.Host, r.Sum.From, max(r.Sum.From, r.At), r.Sum.Logins, r.Sum.Runs)
		}
	}
}

func (a *Coverage) isAbout(r *statement.Report) bool {
	if a.grant == nil {
		return r.Grant == "" && r.Session == a.breakglass
	}
	return r.Grant == a.id
}

func gapIn(host statement.HostName, from, until statement.Time) Gap {
	return Gap{Host: host, From: from, Until: until}
}

func (a *Coverage) add(gap Gap, code verdict.Code, format string, args ...any) {
	gap.State = verdict.Incomplete
	gap.Code = code
	gap.Text = fmt.Sprintf(format, args...)
	if code == Unapproved || code == OutsideGrant {
		gap.State = verdict.Failed
	}
	if a.grant != nil {
		gap.Grant = a.grant.Body().ID
	}
	a.gaps = append(a.gaps, gap)
}

// Gaps returns what is missing or wrong in the hosts' reports.
func (a Coverage) Gaps() []Gap { return slices.Clone(a.gaps) }

// Hosts returns the sorted names of the hosts whose reports the audit depends on.
func (a Coverage) Hosts() []statement.HostName { return slices.Clone(a.names) }

// Reporters returns the machines whose reports were audited, sorted by name and then by age.
func (a Coverage) Reporters() []Reporter { return slices.Clone(a.reporters) }

// Window returns when the access began and ended. Both times are zero if nothing proves the access. The end is zero for
// a break-glass session whose end was not reported.
func (a Coverage) Window() (from, until statement.Time) { return a.from, a.until }
