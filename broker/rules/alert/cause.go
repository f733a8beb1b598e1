package alert

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// When many hosts report the same cause, the first report raises an alert, and later hosts are added to that alert. New
// information is added only while the alert is open, because nobody rereads a closed alert.

// cause is the key by which reports from different hosts are merged. Reports that trigger the same alert rule and have
// the same cause share one alert.
type cause struct {
	what   string
	byTime bool // the reports are grouped only because they are close in time
}

// identical returns a cause that merges hosts' reports of the same thing, such as the same new sudo rule, into one
// alert. Reports are merged for a whole day, because hosts run their scans at different times.
func identical(what ...any) cause { return cause{what: fmt.Sprintf("%#v", what)} }

// coinciding returns a cause that merges reports from different hosts into one alert because they arrive at about the
// same time, such as after a power cut. The reports may be at most ten minutes apart (see coincidence).
func coinciding(what ...any) cause { return cause{what: fmt.Sprintf("%#v", what), byTime: true} }

const (
	coincidence statement.Seconds = 10 * 60
	maxCauses                     = 10_000 // once this many causes are tracked, each report raises its own alert
)

// sharedAlert is an alert to which hosts that report the same cause can still be added.
type sharedAlert struct {
	ID     statement.AlertID
	Others []statement.HostName `json:",omitempty"` // the hosts added to the alert, sorted
	Until  statement.Time
}

// occurredOnHost is like d.occurred, for an alert about a host. If another host has recently raised the alert with the
// same cause, this host is added to that alert instead. It returns the new or existing alert.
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
	if d.Shared == nil { // nil in state saved by earlier releases
		d.Shared = map[string]sharedAlert{}
	}
	d.Shared[key] = sharedAlert{ID: d.Position(), Until: until}
	return raised
}

// addToShared tries to add a host to an alert that was already raised for the same cause. It returns false if the
// caller must raise a new alert instead.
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
