package report

import (
	"cmp"

	"pim-ssh/broker/auditor/drill"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
)

// leadIn is how long before the report's period to start reading the audit log. The earlier events provide the requests
// that led to the period's first grants, and each host's latest reports.
const leadIn = 2 * statement.Day

// period accumulates the data for a report's period.
type period struct {
	Name         string // "December 2026", "Q4 2026" or "2026-03-15 to 2027-03-14"
	Span         string // the period's start and end, as text
	file         string // the name's short form, for the default file name
	since, until statement.Time
	Scope        *scope
	Author       statement.Person // who ran the report
	Now          statement.Time
	chain        policy.Chain
	revision     uint64         // number of the newest policy revision that the events so far refer to
	adopted      statement.Time // when the policy last changed within the period; zero if it has not

	Events int // number of events, counting each report in a batch separately
	Ran    int
	Single int // grants for one command
	// WithMFA counts the grants whose request had MFA, and UnprovenMFA those of them for which no signature proves it. A
	// security key that was touched without a PIN is only one factor.
	WithMFA, UnprovenMFA, TouchOnly int
	NotFullyRecorded                int // sessions
	// Summed counts the sudo runs that hosts reported only as totals, without their commands, because a daily limit on
	// reports was exceeded. They are included in Ran.
	Summed      int
	Emergencies int
	Sessions    int // break-glass and console sessions, excluding drills
	// Outside counts the break-glass and console sessions that were logged during the period, but that began outside it
	// according to the host's clock.
	Outside   int
	Blocks    int
	Adoptions int // policy revisions adopted
	Unchecked int // how often a host could not fully check what a grant had left behind
	Last      statement.Time

	ByProvider     []statement.Person // the eligible directory groups and workload identities
	WereRoot       []statement.Person
	UnapprovedRoot []statement.Person
	Unapproved     []*incident // emergency grants, break-glass sessions and console sessions
	Drills         []*reviewedDrill
	Reviews        []*incident
	AccessReviews  accessReviews
	Revisions      []revision
	Accesses       []*summary.Access // grants and sessions that were open in the period
	Coverage       coverage
	Alerts         alerts
	Verdict        verdict.Verdict
	Shown          auditlog.PageVerdict

	roles map[statement.RoleName]*roleCounts
	// incidents indexes the Unapproved list by grant or session ID, so that a review can be matched to its incident.
	incidents  map[string]*incident
	privileges map[string]int // how many hosts last reported each standing privilege
	commands   map[string]int
	hosts      map[statement.HostName]*host
	leavers    map[statement.Person]*leaver
	lastUsed   map[statement.Person]statement.Time
	residue    []summary.Event
	drills     *drill.Finder

	credentials map[credential]*credentialUse
	subjects    map[statement.Person][]credential // the SSO subjects that each user has signed with

	standingByDay   []int // number of standing privileges at the end of each day so far
	unapprovedByDay map[int]int
}

// incident is one row in a table of the report, such as an emergency grant, a session or a review.
type incident struct {
	At               statement.Time
	Who, Where, What string
	ReviewedBy       string
	session          *session // nil unless the row is about a break-glass or console session
}

func newPeriod(name string, since, until statement.Time) *period {
	return &period{
		Name:            name,
		since:           since,
		until:           until,
		roles:           map[statement.RoleName]*roleCounts{},
		incidents:       map[string]*incident{},
		privileges:      map[string]int{},
		commands:        map[string]int{},
		hosts:           map[statement.HostName]*host{},
		leavers:         map[statement.Person]*leaver{},
		lastUsed:        map[statement.Person]statement.Time{},
		credentials:     map[credential]*credentialUse{},
		subjects:        map[statement.Person][]credential{},
		AccessReviews:   accessReviews{answers: map[statement.RoleName][]*answer{}, grants: map[statement.RoleName][]*grantOfRole{}},
		drills:          drill.NewFinder(),
		unapprovedByDay: map[int]int{},
	}
}

func (p *period) policy() *policy.Document {
	if doc, known := p.chain.At(p.revision); known {
		return doc
	}
	return p.chain.Current()
}

func (p *period) includes(at statement.Time) bool { return at >= p.since && at < p.until }

// end returns the last second of the period, or the current time if the period is not over yet.
func (p *period) end() statement.Time { return min(p.until-1, max(p.Now, p.Last)) }

func (p *period) dayOf(at statement.Time) int { return int(at.Sub(p.since) / statement.Day) }

// closeDays extends standingByDay to cover all days before the given day. Each added day gets the current number of
// standing privileges.
func (p *period) closeDays(day int) {
	for len(p.standingByDay) < day {
		sum := 0
		for _, h := range p.hosts {
			sum += len(h.privileges)
		}
		p.standingByDay = append(p.standingByDay, sum)
	}
}

// add adds the next row of the audit log to the report. It also receives rows that were logged after the period,
// because a host may report activity from the period days later.
func (p *period) add(ev event.Event, row summary.Event) {
	if row.At < p.until {
		p.closeDays(p.dayOf(row.At))
		p.followRevisions(ev)
		p.followCredentials(ev, row)
		p.AccessReviews.add(ev, row)
	}
	if p.includes(row.At) {
		p.Events++
		p.Last = row.At
	}
	if !p.Scope.hasRow(ev, row) {
		return
	}

	if row.At < p.until {
		p.followHosts(ev, row)
	}
	if p.includes(row.At) {
		if _, is := ev.(*event.RequestDenied); is {
			p.role(cmp.Or(row.Role, "unknown")).Denied++
		}
		p.noteOversight(ev, row)
	}
	if p.includes(row.When()) {
		p.countUse(row)
	}
	// row.At is the brokers' time, and row.When() is the host's. Accept either, so that a wrong host clock cannot hide
	// a session or a change.
	if p.includes(row.At) || p.includes(row.When()) {
		p.drills.Add(ev, row)
		switch report := row.Report(); report.What {
		case statement.HostEntered:
			p.beginSession(report, row)
		case statement.ResidueFound:
			p.residue = append(p.residue, row)
		}
	}
}
