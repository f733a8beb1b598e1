// Package drill tells the sessions of an announced break-glass drill from real emergencies, for readers of the audit
// log. A Finder trusts the events that it is given, so verify them first. The package has one file.
package drill

import (
	"slices"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Drill is a test of break-glass on one or more hosts.
type Drill struct {
	At             statement.Time
	By, Custodians string // empty if the drill was not announced
	Hosts          []statement.HostName
	Silent         []statement.HostName // hosts that reported no result
	Failures       []string
	last           statement.Time
}

// Passed returns the number of hosts on which the drill passed.
func (d *Drill) Passed() int { return len(d.Hosts) - len(d.Silent) - len(d.Failures) }

// announcement tracks an announced drill on one host.
type announcement struct {
	drill      *Drill
	at, result statement.Time
	sessions   int
}

// session is a break-glass session that an announcement expected.
type session struct {
	began, ended statement.Time // when the start and the end were logged
	announced    *announcement
}

// Finder finds the drills in a sequence of events.
type Finder struct {
	Drills []*Drill

	announced map[statement.HostName]*announcement // those that have no result yet
	sessions  map[uint64]*session                  // by the index of the session's first event
	latest    map[string]uint64                    // that index for each session ID, which a reinstalled host reuses
}

// NewFinder returns a Finder that has seen no event.
func NewFinder() *Finder {
	return &Finder{announced: map[statement.HostName]*announcement{}, sessions: map[uint64]*session{}, latest: map[string]uint64{}}
}

// Of returns the drill that the session with this first event was part of, or nil. The drill must have been announced.
// It must also have finished quickly: the audit log must show the logout and the drill's result no later than
// alert.DrillLife after the login.
func (f *Finder) Of(index uint64) *Drill {
	s := f.sessions[index]
	if s == nil || s.ended == 0 || s.announced.result == 0 || max(s.ended, s.announced.result) > s.began.Add(alert.DrillLife) {
		return nil
	}
	return s.announced.drill
}

// Add adds the next event.
func (f *Finder) Add(ev event.Event, row summary.Event) {
	if e, is := ev.(*event.DrillAnnounced); is {
		body := summary.Body[statement.Drill](e.Proof)
		f.announce(body.On, row.At, row.Actor, text.Join(body.Custodians, ", "))
	}
	switch report := row.Report(); report.What {
	case statement.HostEntered:
		f.beginSession(f.announced[report.Host], row)
	case statement.HostLeft:
		if s := f.sessions[f.latest[row.Entry]]; s != nil {
			s.ended = row.At
		}
	case statement.HostDrilled:
		f.noteResult(report, row.At)
	}
}

// announce notes that a break-glass drill was announced for a host. It adds the host to a recent drill by the same user
// and custodians, or else starts a new drill.
func (f *Finder) announce(name statement.HostName, at statement.Time, by, custodians string) {
	i := slices.IndexFunc(f.Drills, func(d *Drill) bool {
		return d.By == by && d.Custodians == custodians && at <= d.last.Add(alert.DrillLife) && !slices.Contains(d.Hosts, name)
	})
	if i < 0 {
		i = len(f.Drills)
		f.Drills = append(f.Drills, &Drill{At: at, By: by, Custodians: custodians})
	}

	d := f.Drills[i]
	d.last = at
	d.Hosts = append(d.Hosts, name)
	d.Silent = append(d.Silent, name)
	f.announced[name] = &announcement{drill: d, at: at}
}

func (f *Finder) beginSession(a *announcement, row summary.Event) {
	f.latest[row.Entry] = row.Index
	custodians := text.Join(slices.Sorted(slices.Values(row.Custodians)), ", ")
	isExpected := a != nil && a.sessions < alert.DrillSessions && a.drill.Custodians == custodians
	if isExpected && row.At <= a.at.Add(alert.DrillLife) && row.When().Add(event.MaxSkew) >= a.at {
		a.sessions++
		f.sessions[row.Index] = &session{began: row.At, announced: a}
	}
}

func (f *Finder) noteResult(report statement.Report, at statement.Time) {
	if a := f.announced[report.Host]; a == nil || report.At > a.at.Add(2*alert.DrillLife) {
		f.announce(report.Host, at, "", "")
	}
	a := f.announced[report.Host]
	delete(f.announced, report.Host)
	a.result = at

	d := a.drill
	d.Silent = slices.DeleteFunc(d.Silent, func(name statement.HostName) bool { return name == report.Host })
	if len(report.Items) > 0 {
		d.Failures = append(d.Failures, string(report.Host)+": "+summary.Some(report.Items, "; "))
	}
}
