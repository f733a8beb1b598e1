package report

import (
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
)

// leadIn is how much of the audit log before the period is also read, to find the requests behind the period's first
// grants and the hosts' latest reports.
const leadIn = 2 * statement.Day

// months accumulates the data for a report's period, which is one month or one quarter.
type months struct {
	Name         string // "December 2026" or "Q4 2026"
	Span         string // the period's start and end, as text
	since, until statement.Time
	Now          statement.Time
	chain        policy.Chain
	revision     uint64         // the newest policy revision that an event has named
	adopted      statement.Time // when the period's latest revision was adopted

	Events      int // number of events, counting each report in a batch separately
	Ran         int
	Summed      int // how many of the sudo runs in Ran were logged without commands, because they exceeded a daily budget
	Emergencies int
	Sessions    int // break-glass and console sessions, excluding drills
	Outside     int // sessions that were logged in the period, but that their hosts date outside it
	Blocks      int
	Adoptions   int // policy revisions adopted
	Unchecked   int // how many checks for changes left behind were incomplete
	Last        statement.Time

	ByProvider     []statement.Person // the eligible directory groups and workload identities
	WereRoot       []statement.Person
	UnapprovedRoot []statement.Person
	Unapproved     []*incident // emergency grants and sessions
	Drills         []*drill
	Reviews        []*incident
	Revisions      []revision
	Accesses       []*summary.Access // grants and sessions that were open in the period
	Coverage       coverage
	Alerts         alerts
	Verdict        verdict.Verdict
	Shown          audit.PageVerdict

	roles     map[statement.RoleName]*roleCounts
	requests  map[broker.RequestID]*request // each request is kept until its grant opens
	incidents map[string]*incident          // by grant or session ID, which reviews refer to
	commands  map[string]int
	hosts     map[statement.HostName]*host
	leavers   map[statement.Person]*leaver
	lastUsed  map[statement.Person]statement.Time
	residue   []summary.Event

	standingByDay   []int // number of standing privileges at the end of each day so far
	unapprovedByDay []int
}

// incident is one row in a table of the report, such as an emergency grant, a session or a review.
type incident struct {
	At               statement.Time
	Who, Where, What string
	ReviewedBy       string
	session          *session // nil unless the row is about a break-glass or console session
}

func newMonths(name string, start time.Time, count int) *months {
	end := start.AddDate(0, count, 0)
	return &months{
		Name:            name,
		since:           statement.TimeOf(start),
		until:           statement.TimeOf(end),
		roles:           map[statement.RoleName]*roleCounts{},
		requests:        map[broker.RequestID]*request{},
		incidents:       map[string]*incident{},
		commands:        map[string]int{},
		hosts:           map[statement.HostName]*host{},
		leavers:         map[statement.Person]*leaver{},
		lastUsed:        map[statement.Person]statement.Time{},
		unapprovedByDay: make([]int, end.Sub(start)/statement.Day.Std()),
	}
}

func getOrAdd[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

func (m *months) policy() *policy.Document {
	if doc, known := m.chain.At(m.revision); known {
		return doc
	}
	return m.chain.Current()
}

func (m *months) includes(at statement.Time) bool { return at >= m.since && at < m.until }

// end returns the last second of the period, or the current time if the period is not over yet.
func (m *months) end() statement.Time { return min(m.until-1, max(m.Now, m.Last)) }

func (m *months) dayOf(at statement.Time) int { return int(at.Sub(m.since) / statement.Day) }

// closeDays fills in standingByDay with the current number of standing privileges, up to but excluding the given day.
func (m *months) closeDays(day int) {
	for len(m.standingByDay) < day {
		sum := 0
		for _, h := range m.hosts {
			sum += len(h.privileges)
		}
		m.standingByDay = append(m.standingByDay, sum)
	}
}

// add adds the next row of the audit log to the report. It also receives rows that were logged after the period,
// because a host may report activity from the period days later.
func (m *months) add(ev event.Event, row summary.Event) {
	if row.At < m.until {
		m.closeDays(m.dayOf(row.At))
		m.followRequests(ev, row)
		m.followHosts(ev, row)
	}
	if m.includes(row.At) {
		m.Events++
		m.Last = row.At
		m.countDecision(ev, row)
		m.noteOversight(ev, row)
	}
	if m.includes(row.When()) {
		m.countUse(row)
	}
	if m.includes(row.At) || m.includes(row.When()) { // check both times, so that a wrong host clock cannot hide a session or a change
		m.noteSession(ev, row)
		if row.Report().What == statement.ResidueFound {
			m.residue = append(m.residue, row)
		}
	}
}
