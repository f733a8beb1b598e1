package report

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/alert"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
)

// drill is a test of break-glass on one or more hosts.
type drill struct {
	At             statement.Time
	By, Custodians string // empty if the drill was not announced
	Hosts          []statement.HostName
	Silent         []statement.HostName // hosts that reported no result
	Failures       []string
	Reviewers      []string
	Unreviewed     int // number of sessions that nobody has reviewed
	last           statement.Time
}

// Passed returns the number of hosts on which the drill passed.
func (d *drill) Passed() int { return len(d.Hosts) - len(d.Silent) - len(d.Failures) }

// announcement tracks an announced drill on one host.
type announcement struct {
	drill      *drill
	at, result statement.Time
	sessions   int
}

// session is a break-glass or console session.
type session struct {
	index        uint64 // audit log index of the session's first event
	kind         string
	began, ended statement.Time // when the start and the end were logged
	announced    *announcement
}

// isDrill reports whether a break-glass session was only a test, rather than a real emergency. The drill must have been
// announced. It must also have finished quickly: the audit log must show the logout and the drill's result no later
// than alert.DrillLife after the login.
func (s *session) isDrill() bool {
	if s == nil || s.announced == nil || s.ended == 0 || s.announced.result == 0 {
		return false
	}
	return max(s.ended, s.announced.result) <= s.began.Add(alert.DrillLife)
}

func (m *months) addUnapproved(id string, one *incident) {
	m.incidents[id] = one
	m.Unapproved = append(m.Unapproved, one)
}

func (m *months) noteSession(ev event.Event, row summary.Event) {
	if e, is := ev.(*event.DrillAnnounced); is {
		body := summary.Body[statement.Drill](e.Proof)
		m.announce(body.On, row.At, row.Actor, text.Join(body.Custodians, ", "))
	}
	switch report := row.Report(); report.What {
	case statement.HostEntered:
		m.beginSession(report, row)
	case statement.HostLeft:
		if one := m.incidents[row.Entry]; one != nil && one.session != nil {
			one.session.ended = row.At
		}
	case statement.HostDrilled:
		m.noteResult(report, row.At)
	}
}

// announce notes that a break-glass drill was announced for a host. It adds the host to a recent drill by the same user
// and custodians, or else starts a new drill.
func (m *months) announce(name statement.HostName, at statement.Time, by, custodians string) {
	i := slices.IndexFunc(m.Drills, func(d *drill) bool {
		return d.By == by && d.Custodians == custodians && at <= d.last.Add(alert.DrillLife) && !slices.Contains(d.Hosts, name)
	})
	if i < 0 {
		i = len(m.Drills)
		m.Drills = append(m.Drills, &drill{At: at, By: by, Custodians: custodians})
	}

	d := m.Drills[i]
	d.last = at
	d.Hosts = append(d.Hosts, name)
	d.Silent = append(d.Silent, name)
	getOrAdd(m.hosts, name).announced = &announcement{drill: d, at: at}
}

func (m *months) beginSession(report statement.Report, row summary.Event) {
	s := &session{index: row.Index, kind: summary.BreakglassKind(report), began: row.At}
	custodians := text.Join(slices.Sorted(slices.Values(row.Custodians)), ", ")
	a := getOrAdd(m.hosts, report.Host).announced
	isExpected := a != nil && a.sessions < alert.DrillSessions && a.drill.Custodians == custodians
	if isExpected && row.At <= a.at.Add(alert.DrillLife) && row.When().Add(event.MaxSkew) >= a.at {
		a.sessions++
		s.announced = a
	}

	what := s.kind + " session "
	if s.kind == summary.ByGap {
		what = "gap in the host's log of sessions, "
	}
	details := slices.DeleteFunc(slices.Clone(report.Items), func(item string) bool { return strings.HasPrefix(item, statement.ItemCustodian) })
	m.addUnapproved(row.Entry, &incident{At: row.When(), Who: cmp.Or(custodians, "unknown"), Where: row.Actor,
		What: summary.Some(append([]string{what + row.Entry}, details...), "; "), session: s})
}

func (m *months) noteResult(report statement.Report, at statement.Time) {
	h := getOrAdd(m.hosts, report.Host)
	if h.announced == nil || report.At > h.announced.at.Add(2*alert.DrillLife) {
		m.announce(report.Host, at, "", "")
	}
	d := h.announced.drill
	h.announced.result = at
	h.announced = nil

	d.Silent = slices.DeleteFunc(d.Silent, func(name statement.HostName) bool { return name == report.Host })
	if len(report.Items) > 0 {
		d.Failures = append(d.Failures, string(report.Host)+": "+summary.Some(report.Items, "; "))
	}
}

// separateDrills removes the break-glass sessions that were only drills from the report's lists of incidents. It counts
// the remaining, real sessions.
func (m *months) separateDrills() {
	ofDrill := map[uint64]bool{}
	for _, one := range m.Unapproved {
		switch s := one.session; {
		case s.isDrill():
			ofDrill[s.index] = true
			if d := s.announced.drill; one.ReviewedBy == "" {
				d.Unreviewed++
			} else {
				d.Reviewers = appendNew(d.Reviewers, one.ReviewedBy)
			}
		case s == nil || s.kind == summary.ByGap:
		case m.includes(one.At):
			m.Sessions++
			m.unapprovedByDay[m.dayOf(min(one.At, m.end()))]++
		default:
			m.Outside++
		}
	}

	isDrill := func(one *incident) bool { return one.session.isDrill() }
	m.Unapproved = slices.DeleteFunc(m.Unapproved, isDrill)
	m.Reviews = slices.DeleteFunc(m.Reviews, isDrill)
	m.Accesses = slices.DeleteFunc(m.Accesses, func(a *summary.Access) bool { return ofDrill[a.Events[0]] })
}
