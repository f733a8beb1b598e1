package report

import (
	"cmp"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hostprivileges"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

// leadIn is read before the period, for the requests of its first grants and the hosts' last reports.
const leadIn = 2 * statement.Day

// months is the counts of one month, or of the three in a quarter.
type months struct {
	Name         string // "December 2026" or "Q4 2026"
	Span         string // since and until in words
	since, until statement.Time
	chain        policy.Chain
	revision     uint64 // the newest that an event has named

	Events, Ran int
	Summed      int // of Ran: past a daily budget, without their commands
	Last        statement.Time
	Unapproved  []*incident // emergencies and entries
	Residue     []*incident
	Drills      []*incident
	Reviews     []*incident
	Revisions   []revision
	Accesses    []*summary.Access // that were open in the period
	Verdict     verdict.Verdict
	Shown       audit.PageVerdict

	roles      map[statement.RoleName]*roleCounts
	requests   map[broker.RequestID]summary.Event // until their grant opens
	incidents  map[string]*incident               // by the id that a review names
	commands   map[string]int
	unlisted   map[statement.Person]bool // machines and people of directories that had a grant
	privileges map[statement.HostName]int

	standingByDay   []int // at the end of each day so far
	unapprovedByDay []int
}

type roleCounts struct {
	Name           statement.RoleName
	Grants, Denied int
	Hours          [24]int
	people         map[statement.Person]bool
	waits          []statement.Seconds
}

// incident is one line of a table.
type incident struct {
	At               statement.Time
	Who, Where, What string
	ReviewedBy       statement.Person
}

func newMonths(name string, start time.Time, count int) *months {
	end := start.AddDate(0, count, 0)
	return &months{Name: name, since: statement.TimeOf(start), until: statement.TimeOf(end),
		roles: map[statement.RoleName]*roleCounts{}, requests: map[broker.RequestID]summary.Event{},
		incidents: map[string]*incident{}, commands: map[string]int{}, privileges: map[statement.HostName]int{},
		unlisted: map[statement.Person]bool{}, unapprovedByDay: make([]int, end.Sub(start)/statement.Day.Std())}
}

func (m *months) policy() *policy.Document {
	if doc, known := m.chain.At(m.revision); known {
		return doc
	}
	return m.chain.Current()
}

func (m *months) role(name statement.RoleName) *roleCounts {
	if m.roles[name] == nil {
		m.roles[name] = &roleCounts{Name: name, people: map[statement.Person]bool{}}
	}
	return m.roles[name]
}

func (m *months) dayOf(at statement.Time) int { return int(at.Sub(m.since) / statement.Day) }

// closeDays notes the standing privileges for each day before this one.
func (m *months) closeDays(day int) {
	for len(m.standingByDay) < day {
		sum := 0
		for _, n := range m.privileges {
			sum += n
		}
		m.standingByDay = append(m.standingByDay, sum)
	}
}

func (m *months) add(ev event.Event, row summary.Event) error {
	if row.At >= m.until { // a clock was ahead before a restore
		return nil
	}
	m.closeDays(m.dayOf(row.At))
	report := row.Report()
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		m.revision = e.Revision
	case *event.RequestFiled:
		m.requests[e.Request] = row
		m.revision = max(m.revision, summary.Body[statement.Request](e.Proof).Policy.Revision)
	case *event.HostRemoved:
		delete(m.privileges, e.Host)
	case *event.HostDropped:
		delete(m.privileges, e.Host)
	case *event.HostReported:
		if report.What == statement.HostPrivileges {
			m.privileges[e.Host] = len(hostprivileges.Effective(report.Items))
		}
	}
	if row.At >= m.since {
		m.Events, m.Last = m.Events+1, row.At
		m.count(ev, row)
		m.noteOversight(ev, row)
		m.countReport(report, row)
	}
	return nil
}

func (m *months) count(ev event.Event, row summary.Event) {
	reviewed := ""
	switch e := ev.(type) {
	case *event.GrantOpened:
		m.countGrant(e, row)
	case *event.RequestDenied:
		m.role(cmp.Or(row.Role, "unknown")).Denied++
	case *event.GrantReviewed:
		reviewed = string(e.Grant)
	case *event.EntryReviewed:
		reviewed = summary.EntryID(e.Session, e.Host)
	}
	if one := m.incidents[reviewed]; one != nil {
		one.ReviewedBy = statement.Person(row.Actor)
	}
}

func (m *months) countGrant(e *event.GrantOpened, row summary.Event) {
	role := m.role(row.Role)
	role.Grants++
	role.Hours[e.Grant.From.Std().Hour()]++
	role.people[row.Person] = true
	if row.Person.FromDirectory() || e.Grant.SignIn != nil && e.Grant.SignIn.Machine {
		m.unlisted[row.Person] = true
	}
	filed, known := m.requests[row.Request]
	delete(m.requests, row.Request)
	if known && !e.Grant.Alarm {
		role.waits = append(role.waits, row.At.Sub(filed.At))
	}
	if e.Grant.IsUnapproved(m.policy()) {
		m.unapprovedByDay[m.dayOf(row.At)]++
	}
	if m.policy().Roles[row.Role].Emergency {
		m.addUnapproved(string(e.Grant.ID), &incident{At: row.At, Who: string(row.Person),
			Where: cli.ShortScope(row.Hosts, row.Labels), What: string(row.Role) + ": " + filed.Why})
	}
}

func (m *months) addUnapproved(id string, one *incident) {
	m.incidents[id], m.Unapproved = one, append(m.Unapproved, one)
}

func (m *months) countReport(report statement.Report, row summary.Event) {
	one := &incident{At: row.When(), Who: string(row.Person), Where: row.Actor, What: summary.Some(report.Items, "; ")}
	switch report.What {
	case statement.CommandRan:
		program, _, _ := strings.Cut(report.Command, " ")
		if strings.HasPrefix(program, "(") { // the host says why it does not know
			program = report.Command
		}
		m.commands[program+" as "+string(report.Account)]++
		m.Ran++
	case statement.ReportsSummed:
		runs := cmp.Or(report.Sum, &statement.Sum{}).Runs
		m.Ran, m.Summed = m.Ran+runs, m.Summed+runs
	case statement.ResidueFound:
		residue := report.LeftBehind()
		if one.What = residue.Summary(); residue.Cleared != "" {
			one.Who = "unknown"
		} else if residue.BesideText() != "" {
			one.Who += ", or the holder of " + residue.BesideText()
		}
		m.Residue = append(m.Residue, one)
	case statement.HostEntered:
		if one.Who = summary.EntryKind(report); len(row.Custodians) > 0 {
			one.Who += ": " + text.Join(row.Custodians, ", ")
		}
		m.unapprovedByDay[m.dayOf(row.At)]++
		m.addUnapproved(summary.EntryID(report.Session, report.Host), one)
	case statement.HostDrilled:
		m.Drills = append(m.Drills, one)
	}
}
