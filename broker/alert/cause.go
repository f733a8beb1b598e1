package alert

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// One cause is one alert, however many hosts report it. The first host raises the alert, and later hosts are added to
// it. A host with something new is never added to an alert that is not open, because nobody would read it again.

// cause says which reports of one rule belong together.
type cause struct {
	what   string
	byTime bool // see coinciding
}

// identical is the cause of reports that describe the same thing, such as one new sudo rule. They belong together for
// a day, because hosts scan at different times.
func identical(what ...any) cause { return cause{what: fmt.Sprintf("%#v", what)} }

// coinciding is the cause of reports that only their time connects, such as those of a power cut. Each must come from
// another host, within coincidence of the previous one.
func coinciding(what ...any) cause { return cause{what: fmt.Sprintf("%#v", what), byTime: true} }

const (
	coincidence statement.Seconds = 10 * 60
	maxCauses                     = 10_000 // beyond that, each report raises its own alert
)

// sharedAlert is the alert of a cause that more hosts may report.
type sharedAlert struct {
	ID     statement.AlertID
	Others []statement.HostName `json:",omitempty"` // sorted
	Until  statement.Time
}

// occurredOnHost is occurred for something that many hosts can report for one reason. It returns the alert that has
// the host.
func (d *Detector) occurredOnHost(rule policy.AlertRule, c cause, a Alert, format string, args ...any) *Alert {
	key := statement.HashOf([]byte(string(rule) + " " + c.what)).String()
	if d.addToShared(key, c, a.Host) {
		return d.find(d.Shared[key].ID)
	}
	raised := d.occurred(rule, a, format, args...)
	if raised == nil || !d.isQuiet() || len(d.Shared) >= maxCauses {
		return raised
	}
	until := d.Now.Add(statement.Day)
	if c.byTime {
		until = d.Now.Add(coincidence)
	}
	if d.Shared == nil { // earlier releases saved none
		d.Shared = map[string]sharedAlert{}
	}
	d.Shared[key] = sharedAlert{ID: d.Position(), Until: until}
	return raised
}

// addToShared adds a host to the open alert of a cause, and reports whether there is one.
func (d *Detector) addToShared(key string, c cause, host statement.HostName) bool {
	s, known := d.Shared[key]
	if !known || d.Now > s.Until {
		return false
	}
	a := d.find(s.ID)
	if a == nil {
		return false
	}
	areBothRepeats := a.Routine && d.routine == policy.Residue
	if !a.IsOpen() && !areBothRepeats {
		return false
	}
	at, listed := slices.BinarySearch(s.Others, host)
	if listed || host == a.Host {
		return !c.byTime
	}
	s.Others = slices.Insert(s.Others, at, host)
	if c.byTime {
		s.Until = d.Now.Add(coincidence)
	}
	d.Shared[key] = s
	a.AlsoOn = summary.Some(s.Others, ", ")
	return true
}

func (d *Detector) dropEndedCauses() {
	maps.DeleteFunc(d.Shared, func(_ string, s sharedAlert) bool { return d.Now > s.Until })
}
