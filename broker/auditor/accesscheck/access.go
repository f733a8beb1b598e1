package accesscheck

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Tolerances for clock skew and for reports that are still in transit.
const (
	Slack       = hostverify.Slack      // activity this long before a grant starts or after it ends is tolerated
	reportDelay = statement.Seconds(30) // how long a host may take to report an event
)

// Input is the evidence that Open verifies. Open trusts the fields Chain, Known and LoggedUnder, and treats all others
// as untrusted.
type Input struct {
	ID    string       // g-… for a grant, or e-N@HOST for a break-glass session
	Chain policy.Chain // includes the identity provider keys that the caller fetched itself

	// Events are events from the audit log, in order. Extra events do no harm.
	//
	// For the grant and each extension, they must include the request, the decisions and the GrantOpened event. They
	// must also include the ProviderKeysChanged events that are needed to verify SSO tokens in those.
	//
	// For each host, they must include its enrolments and removal. They must also include all its reports during the
	// grant, plus the one before and the one after.
	Events []event.Event

	Listed   []Listed              // recordings that stores claim to have; the audit log may name more
	Removals []statement.Proof     // signed host removals that are not in Events; optional
	Known    []statement.Enrolment // enrolments that the caller has verified by other means; optional
	Host     statement.HostName    // verify only this host; optional
	// AllHosts is true if Events includes every host that the grant's labels could have selected. For hosts that
	// brokers have since removed, that includes their HostDropped events.
	AllHosts bool
	Adopted  Adoptions      // when each policy revision was adopted; required if NeedsAdoptions is true
	Now      statement.Time // the current time, or when the events and chunks were copied

	// LastRevisions applies to grants that select hosts by label. It maps a grant's ID to the last policy revision that
	// was in force during the grant, so that later revisions are ignored. For a grant that is not in the map, all
	// revisions are considered.
	LastRevisions map[string]uint64
	// LoggedUnder says which policy revision was in force when each host enrolment or removal was logged, keyed by the
	// message's hash. With it, a message stays valid after its signing key has left the policy. It is optional; see
	// hostverify.Trust.LoggedUnder.
	LoggedUnder map[statement.Hash]uint64

	// VerifiedUpTo returns the time up to which a machine's reports have been verified. It returns zero if the machine
	// may still have reports that it has not sent. The function may be nil.
	VerifiedUpTo func(hostverify.Reporter) statement.Time
}

// Listed is a store's unverified claim that it has a recording. Session comes from the header of the first chunk.
type Listed struct {
	ID      statement.RecordingID `json:"recording"`
	Host    statement.HostName    `json:"host"`
	Session string                `json:"session"`
	Began   statement.Time        `json:"began"`
}

// Access is a grant or a break-glass session, with what the audit log proves about its recordings.
type Access struct {
	ID    string
	Who   string           // the grant's holder, or the break-glass custodians
	Grant *broker.Grant    // nil for a break-glass session or an unproven grant
	Proof hostverify.Grant // the result of verifying the grant's signed request and approvals
	// From and Until are the period of the access, including extensions. Until is zero if a break-glass session has no
	// reported end.
	From, Until statement.Time

	Recordings []*Recording // in chronological order; call Read to verify each one
	Remarks    []Remark     // remarks that are not specific to one recording

	VerifiedUpTo map[statement.HostName]statement.Time // the time up to which each host's reports are verified; see Input
	// IsPlayed makes every gap count, because the question is then what was done, and not whether the log is whole.
	IsPlayed bool

	chain      policy.Chain
	adopted    Adoptions
	revision   uint64 // the policy revision against which the grant's request and approvals were verified
	breakglass string // the ID of a break-glass session; empty for a grant
	now        statement.Time
	hosts      []statement.HostName
	machines   []*machine       // machines on which the grant could have been used, sorted by name and age
	limits     []verdict.Reason // further reasons for the verdict, not shown as remarks, such as an unknown set of hosts
}

// Open verifies what the audit log says about a grant or break-glass session. If the log does not prove the access, the
// result has a fault among its Remarks and no recordings.
func Open(in Input) *Access { return NewLog(in).Open(in.ID, in.Listed) }

// Open verifies what the log says about the grant or break-glass session with the given ID, like the package-level
// function Open. The "listed" argument holds the recordings that stores claim to have, and may be nil.
func (l *Log) Open(id string, listed []Listed) *Access {
	a := &Access{ID: id, chain: l.trust.Chain, adopted: l.in.Adopted, now: l.in.Now, VerifiedUpTo: map[statement.HostName]statement.Time{}}
	var coverage hostverify.Coverage
	only := l.in.Host
	if session, host, isBreakglass := strings.Cut(id, "@"); isBreakglass {
		a.breakglass = session
		only = statement.HostName(host)
		coverage = l.fleet.BreakglassCoverage(only, session, l.in.Now)
	} else if err := l.proveGrant(a); err != nil {
		a.remark(Remark{}.withText(Unapproved, "the signed messages in the audit log do not prove %s: %v", id, err))
		return a
	} else {
		coverage = l.fleet.Coverage(a.Proof, l.in.Now, only)
	}

	a.From, a.Until = coverage.Window()
	a.hosts = hostsToVerify(coverage, listed, only)
	for _, reporter := range coverage.Reporters() {
		a.machines = append(a.machines, a.machineOf(reporter))
		name := reporter.Host.Name()
		// If a host was replaced, several machines share its name. Take the verified time from the oldest machine only,
		// because a replacement's reports cannot show that the old machine's reports are complete.
		_, isReplacement := a.VerifiedUpTo[name]
		if l.in.VerifiedUpTo != nil && !isReplacement {
			a.VerifiedUpTo[name] = l.in.VerifiedUpTo(reporter)
		}
	}

	l.remarkOnForgeries(a)
	a.remarkOnGaps(coverage)
	if a.From == 0 {
		return a
	}

	a.readBreakglassSession()
	a.checkHosts(listed)
	slices.SortStableFunc(a.Recordings, func(x, y *Recording) int { return cmp.Compare(x.Began, y.Began) })
	return a
}

// remark adds r to a.Remarks. If r names a host but no time period, it gets the whole period of the grant or
// break-glass session.
func (a *Access) remark(r Remark) {
	if r.Host != "" && r.From == 0 && r.Until == 0 {
		r.From = a.From
		r.Until = a.Until
	}
	a.Remarks = append(a.Remarks, r)
}

func (a *Access) remarkOnGaps(coverage hostverify.Coverage) {
	for _, gap := range coverage.Gaps() {
		if gap.Code == hostverify.HostsUnknown {
			a.limits = append(a.limits, gap.Reason)
			continue
		}
		a.remark(Remark{Kind: Kind(gap.Code), Host: gap.Host, First: gap.First, Last: gap.Last, From: gap.From,
			Until: gap.Until, Text: gap.Text})
	}
}

// readBreakglassSession finds the host's report that the break-glass session began, and sets a.Who and a.revision from
// it.
//
// The report may not describe a real session: a host sends the same kind of report if part of its local session log is
// missing. A remark about that gap is then added.
func (a *Access) readBreakglassSession() {
	for _, m := range a.machines {
		for _, r := range m.reports {
			if a.isAbout(r) && r.What == statement.HostEntered {
				var names []string
				for _, custodian := range r.Custodians() {
					names = append(names, custodian.Name)
				}
				a.Who = cmp.Or(strings.Join(names, ", "), string(r.Account))
				a.revision = r.Policy.Revision
				// This report is about a gap in the host's log, not a real session. No end will ever be reported, so
				// remove the remark that the session is still running.
				if summary.BreakglassKind(r.Report) == summary.ByGap {
					a.Remarks = slices.DeleteFunc(a.Remarks, func(r Remark) bool { return r.Kind == Running })
					a.remark(Remark{Host: m.Name, Until: r.At}.withText(Gap,
						"%s reports a gap in its own log of break-glass and console sessions: %s", m.Name, strings.Join(r.Items, "; ")))
				}
			}
		}
	}
}

// hostsToVerify returns the hosts to verify: those whose reports are needed for this grant or break-glass session, and
// those for which a store lists a recording. If the "only" argument names a host, just that host is returned.
func hostsToVerify(coverage hostverify.Coverage, listed []Listed, only statement.HostName) []statement.HostName {
	if only != "" {
		return []statement.HostName{only}
	}
	names := coverage.Hosts()
	for _, l := range listed {
		names = append(names, l.Host)
	}
	return lists.SortedSet(names)
}

// IsRecorded reports whether this grant or break-glass session has recordings, or perhaps should have. When in doubt it
// returns true. It returns false only if the access was verified, has no recording, and needed none under any policy
// revision at the time.
//
// A grant can have recordings even if its role does not require them. A sudo run is also recorded if another of the
// user's grants requires that.
func (a *Access) IsRecorded() bool {
	if a.From == 0 || len(a.Recordings) > 0 {
		return true
	}

	last := a.chain.Ref().Revision
	if !slices.ContainsFunc(a.Remarks, func(r Remark) bool { return r.Kind.IsFault() || r.Kind == Running }) {
		// Ignore revisions that are newer than any that the hosts used during this access. We know which they used,
		// because each report names its host's revision, and no report is missing.
		last = a.revision
		for _, m := range a.machines {
			for _, r := range m.reports {
				if a.isAbout(r) {
					last = max(last, r.Policy.Revision)
				}
			}
		}
	}

	topic := policy.TopicRecordings
	if a.Grant != nil {
		topic = policy.TopicRole(a.Grant.Role)
	}
	for doc := range a.chain.Until(last).Versions(a.revision, topic) {
		if (a.Grant == nil && doc.Recordings != nil) || (a.Grant != nil && doc.Roles[a.Grant.Role].Record != policy.RecordNone) {
			return true
		}
	}
	return false
}

// IsByLabel reports whether the grant selects hosts by label instead of by name. No signed message lists the hosts of
// such a grant, so verification would not notice if brokers hid everything about one host.
func (a *Access) IsByLabel() bool { return a.Grant != nil && a.Grant.HasOpenHosts() }

// isAbout reports whether a host's report concerns this grant or break-glass session.
func (a *Access) isAbout(r placed) bool {
	if a.breakglass != "" {
		return r.Grant == "" && r.Session == a.breakglass
	}
	return r.Grant == a.ID
}

// isOver reports whether the grant or break-glass session ended long enough ago for hosts to have reported its end.
func (a *Access) isOver() bool { return a.Until != 0 && a.now > a.Until.Add(Slack) }
