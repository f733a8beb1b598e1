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

// leadIn is read before the period, for the requests of its first grants and the hosts' last reports.
const leadIn = 2 * statement.Day

// months is what happened in one month, or in the three of a quarter.
type months struct {
	Name         string // "December 2026" or "Q4 2026"
	Span         string // since and until in words
	since, until statement.Time
	Now          statement.Time
	chain        policy.Chain
	revision     uint64         // the newest that an event has named
	adopted      statement.Time // when the period's latest revision was adopted

	Events      int // rows, so a batch counts once for each report
	Ran         int
	Summed      int // of Ran: past a daily budget, without their commands
	Emergencies int
	Sessions    int // by break-glass or at a console, except in drills
	Blocks      int
	Adoptions   int // of revisions
	Unchecked   int // incomplete checks for changes left behind
	Last        statement.Time

	ByProvider     []statement.Person // the eligible directory groups and workload identities
	WereRoot       []statement.Person
	UnapprovedRoot []statement.Person
	Unapproved     []*incident // emergency grants and sessions
	Drills         []*drill
	Reviews        []*incident
	Revisions      []revision
	Accesses       []*summary.Access // that were open in the period
	Coverage       coverage
	Alerts         alerts
	Verdict        verdict.Verdict
	Shown          audit.PageVerdict

	roles     map[statement.RoleName]*roleCounts
	requests  map[broker.RequestID]*request // until their grant opens
	incidents map[string]*incident          // by the id that a review names
	commands  map[string]int
	hosts     map[statement.HostName]*host
	leavers   map[statement.Person]*leaver
	lastUsed  map[statement.Person]statement.Time
	residue   []summary.Event

	standingByDay   []int // at the end of each day so far
	unapprovedByDay []int
}

// incident is one line of a table.
type incident struct {
	At               statement.Time
	Who, Where, What string
	ReviewedBy       string
	session          *session // nil unless it is one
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

// end returns the last second of the period so far.
func (m *months) end() statement.Time { return min(m.until-1, max(m.Now, m.Last)) }

func (m *months) dayOf(at statement.Time) int { return int(at.Sub(m.since) / statement.Day) }

// closeDays notes the standing privileges for each day before this one.
func (m *months) closeDays(day int) {
	for len(m.standingByDay) < day {
		sum := 0
		for _, h := range m.hosts {
			sum += len(h.privileges)
		}
		m.standingByDay = append(m.standingByDay, sum)
	}
}

// add takes the next row. A host's report can be logged days after what it describes, and so after the period.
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
	if m.includes(row.At) || m.includes(row.When()) { // a host's wrong clock must not hide these
		m.noteSession(ev, row)
		if row.Report().What == statement.ResidueFound {
			m.residue = append(m.residue, row)
		}
	}
}
