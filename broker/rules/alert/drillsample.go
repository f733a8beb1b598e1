package alert

import (
	"cmp"
	"maps"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Break-glass access must be tested on three hosts every 90 days. That is enough for a fleet of any size, because each
// host checks its own break-glass setup. A drill only has to show that the custodians can still use their keys.
const (
	drillSample   = 3
	drillInterval = 90 * statement.Day
)

// DrillStatus returns the status of break-glass drills at now.
func (d *Detector) DrillStatus(now statement.Time) (s broker.DrillStatus) {
	hasPassed := func(name statement.HostName) bool { return now < d.Drilled[name].Add(drillInterval) }
	for name := range d.Drilled {
		if hasPassed(name) {
			s.Passed++
		}
	}

	for _, name := range lists.SortedKeys(d.Hosts) {
		h := d.Hosts[name]
		if s.Passed+len(s.Untested) < drillSample && h.Enforcing && h.Dropped == 0 && !hasPassed(name) {
			s.Untested = append(s.Untested, name)
		}
	}

	s.Overdue = len(s.Untested) > 0 && now >= d.CustodiansSince.Add(drillInterval)
	return s
}

// findOverdueDrill raises an alert if a break-glass drill is overdue, at most once per drillInterval for the whole
// fleet.
//
// It stays silent for the first drillInterval under rules version 9. Brokers that were upgraded at different times
// remember different drills from before that version, so they would not all raise the same alerts.
func (d *Detector) findOverdueDrill() {
	if d.Rules < feature.LessAlertNoise || d.doc.Breakglass == nil {
		return
	}
	d.DrillReminded = cmp.Or(d.DrillReminded, d.Now)
	if d.Now.Sub(d.DrillReminded) >= drillInterval && d.DrillStatus(d.Now).Overdue {
		d.DrillReminded = d.Now
		raised := d.occurred(policy.HostFinding, Alert{Next: "to see which hosts to test: pim-ssh doctor"},
			"a break-glass drill is overdue: too few hosts have passed one in the last 90 days")
		d.replaceReminder(raised, "drill")
	}
}

// countDrill records whether a host passed a drill. The result is kept after the host is gone, because pool hosts are
// short-lived.
func (d *Detector) countDrill(name statement.HostName, result statement.Report) {
	if d.Drilled == nil {
		d.Drilled = map[statement.HostName]statement.Time{}
	}
	delete(d.Drilled, name)
	if len(result.Items) == 0 && result.At.Add(event.MaxSkew) >= d.CustodiansSince {
		d.Drilled[name] = min(result.At, d.Now)
	}
	if d.openAlert(subjectOf(policy.HostFinding, "drill")) != nil && !d.DrillStatus(d.Now).Overdue {
		d.resolve(policy.HostFinding, "drill")
	}
}

// observeCustodians forgets past drills when a revision changes the custodians' keys, which those drills tested.
func (d *Detector) observeCustodians(next *policy.Document) {
	if !maps.Equal(d.doc.Custodians(), next.Custodians()) {
		d.CustodiansSince = d.Now
		d.Drilled = nil
		d.resolve(policy.HostFinding, "drill")
	}
}
