package alert

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Alert is one case of unusual use that a rule found.
type Alert struct {
	ID       statement.AlertID  `json:"id"`
	At       statement.Time     `json:"at"`
	Rule     policy.AlertRule   `json:"rule"`
	Severity policy.Severity    `json:"severity"`
	Person   statement.Person   `json:"person,omitzero"`
	Actors   []statement.Person `json:"actors,omitempty"` // other users whose action raised the alert
	Role     statement.RoleName `json:"role,omitzero"`
	Host     statement.HostName `json:"host,omitzero"`
	Request  broker.RequestID   `json:"request,omitzero"`
	Network  string             `json:"network,omitzero"`
	Text     string             `json:"text"`             // may quote text from users and hosts
	Next     string             `json:"next"`             // the command to type
	Drill    bool               `json:"drill,omitzero"`   // use IsDrill instead of reading this field
	Routine  bool               `json:"routine,omitzero"` // the alert needs no acknowledgement; see routine.go
	// OthersUntil is the time until which a user whom the alert involves must leave it to others. It is set when a
	// revision removes the last of those others.
	OthersUntil statement.Time `json:"others_until,omitzero"`

	AcknowledgedBy statement.Person `json:"acknowledged_by,omitzero"`
	ClosedBy       SignOff          `json:"closed_by,omitzero"`
	AlsoOn         string           `json:"also_on,omitzero"` // hosts that reported the same cause later; see Listed
}

// IsOpen reports whether someone still has to acknowledge the alert.
func (a Alert) IsOpen() bool { return a.AcknowledgedBy == "" && !a.Routine }

// Listed returns the alert as it is shown to clients, with the hosts in AlsoOn appended to its text. Notifications do
// not use this form, because AlsoOn grows over time and a resent notification must not change.
func (a Alert) Listed() Alert {
	if a.AlsoOn != "" {
		a.Text += "; also on " + a.AlsoOn
		a.AlsoOn = ""
	}
	return a
}

// Summary converts the alert to a row that can be listed among audit log events.
func (a Alert) Summary() summary.Event {
	row := summary.Event{ID: a.ID.String(), Index: a.ID.Event, At: a.At, Kind: summary.KindAlert,
		Detail: string(a.Rule), Severity: a.Severity, Person: a.Person, Role: a.Role, Request: a.Request, What: a.Text,
		Next: a.Next, Drill: a.IsDrill(), Routine: a.Routine}
	if a.Host != "" {
		row.Hosts = []statement.HostName{a.Host}
	}
	return row
}

// Involves reports whether the alert is about the user or about something that they did.
func (a Alert) Involves(person statement.Person) bool {
	return a.Person == person || slices.Contains(a.Actors, person)
}

// NeedsOther reports whether the user must leave the alert for another operator or auditor to acknowledge. That is so
// if the alert involves the user, and there is another operator or auditor who is not in a.Actors.
//
// An admin who was only the target of the user's action, such as a block or an approval, is not in a.Actors, and so
// counts as available.
func (a Alert) NeedsOther(doc *policy.Document, person statement.Person) bool {
	involved := append([]statement.Person{person}, a.Actors...)
	return a.Involves(person) && doc.HasOtherAdmin(involved, statement.Operator, statement.Auditor)
}

// NeedsOtherAt is like NeedsOther, but for a day also counts the admins who have been removed since the alert was
// raised. Otherwise one revision could weaken the policy and remove everybody who would see that.
func (a Alert) NeedsOtherAt(doc *policy.Document, person statement.Person, now statement.Time) bool {
	return a.NeedsOther(doc, person) || (a.Involves(person) && now < a.OthersUntil)
}

// delayOwnAlerts sets OthersUntil in the last day's alerts that the revision just adopted would let a user close
// themselves.
func (d *Detector) delayOwnAlerts(before *policy.Document) {
	for i, a := range slices.Backward(d.Alerts) {
		if d.Rules < feature.OwnAlertDelay || d.Now >= a.At+day {
			return
		}
		lostOther := func(p statement.Person) bool { return p != "" && a.NeedsOther(before, p) && !a.NeedsOther(d.doc, p) }
		if a.IsOpen() && (lostOther(a.Person) || slices.ContainsFunc(a.Actors, lostOther)) {
			d.Alerts[i].OthersUntil = a.At + day
		}
	}
}

// After returns the alerts after an id, the oldest first. The caller must not keep the slice.
func (d *Detector) After(id statement.AlertID) []Alert {
	return d.Alerts[sort.Search(len(d.Alerts), func(i int) bool { return d.Alerts[i].ID.Compare(id) > 0 }):]
}

// find returns the alert with an id; nil if it was dropped or never raised.
func (d *Detector) find(id statement.AlertID) *Alert {
	if later := d.After(statement.AlertID{Event: id.Event, N: id.N - 1}); len(later) > 0 && later[0].ID == id {
		return &later[0]
	}
	return nil
}

// raise adds an alert and returns it. The alert's severity defaults to that of the rule. If the severity is "off",
// raise adds nothing and returns nil. The returned pointer is valid only until the next alert is raised.
func (d *Detector) raise(rule policy.AlertRule, a Alert, format string, args ...any) *Alert {
	a.Severity = cmp.Or(a.Severity, d.doc.Alert(rule).Severity)
	if a.Severity == policy.Off {
		return nil
	}

	isInformational := d.Rules >= feature.OneSignOff && a.Severity == policy.Info
	a.Routine = (rule == d.routine || isInformational) && d.doc.Alerts[rule].Severity == ""
	d.Raised++
	a.ID = d.Position()
	a.At = d.Now
	a.Rule = rule
	a.Text = fmt.Sprintf(format, args...)
	d.Alerts = append(d.Alerts, a)
	if len(d.Alerts) > MaxAlerts {
		d.dropAlerts()
	}

	if r := d.Requests[a.Request]; r != nil && !slices.Contains(r.Fired, rule) {
		r.Fired = append(r.Fired, rule)
		if r.Granted {
			d.addDue(a.Request, rule)
		}
	}
	return d.find(a.ID)
}

// MaxAlerts is how many alerts are kept.
const MaxAlerts = 50_000

// Open returns how many alerts are open.
func (d *Detector) Open() (open int) {
	for _, a := range d.Alerts {
		if a.IsOpen() {
			open++
		}
	}
	return open
}

// dropAlerts makes space in d.Alerts when the list is full. It groups the alerts by rule, user and host, and drops the
// older half of the largest group. That way, one noisy source does not push out unrelated alerts. If every group is
// smaller than the constant flood, it groups by rule alone.
func (d *Detector) dropAlerts() {
	type source struct {
		rule   policy.AlertRule
		person statement.Person
		host   statement.HostName
	}

	counts := map[source]int{}
	var most source
	for _, sourceOf := range []func(Alert) source{
		func(a Alert) source { return source{a.Rule, a.Person, a.Host} },
		func(a Alert) source { return source{rule: a.Rule} },
	} {
		clear(counts)
		for _, a := range d.Alerts {
			counts[sourceOf(a)]++
			if counts[sourceOf(a)] > counts[most] {
				most = sourceOf(a)
			}
		}

		if left := counts[most] / 2; left >= flood/2 {
			d.Alerts = slices.DeleteFunc(d.Alerts, func(a Alert) bool {
				if sourceOf(a) == most {
					left--
				}
				return sourceOf(a) == most && left >= 0
			})
			return
		}
	}
}

// flood is the smallest group of similar alerts that dropAlerts will halve. It is low enough that a full list of
// MaxAlerts alerts always has this many from one rule.
const flood = 500

// occurred raises an alert once the rule has matched often enough today, for the same user and host, to reach the
// rule's threshold. Some rules have a duration as their threshold instead of a count. For those, the caller must check
// the threshold.
func (d *Detector) occurred(rule policy.AlertRule, a Alert, format string, args ...any) *Alert {
	if least := d.threshold(rule); least > 1 && !rule.HasDuration() {
		key := fmt.Sprint(rule, " ", a.Person, " ", a.Host)
		d.Today[key]++
		if d.Today[key] < least {
			return nil
		}
		format += "; %d times today"
		args = append(args, d.Today[key])
	}
	return d.raise(rule, a, format, args...)
}

func (d *Detector) threshold(rule policy.AlertRule) int { return d.doc.Alert(rule).Threshold }

func (d *Detector) duration(rule policy.AlertRule) statement.Seconds {
	return statement.Seconds(d.threshold(rule))
}

func (d *Detector) acknowledge(body statement.Acknowledgement) {
	for _, id := range body.Alerts {
		a := d.find(id)
		if a != nil && a.AcknowledgedBy == "" && !a.NeedsOtherAt(d.doc, body.Person, d.Now) && (body.Own || !a.Involves(body.Person)) {
			d.close(a, body.Person)
		}
	}
}

// close marks an alert as acknowledged. If it is about an unusual hour or a new network, that joins the user's baseline.
func (d *Detector) close(a *Alert, by statement.Person) {
	a.AcknowledgedBy = by
	a.ClosedBy = d.signOff
	switch {
	// Do not learn from an alert that involves the user who acknowledges it. Otherwise a thief with that user's key
	// could make the thief's network count as usual.
	case a.Involves(by):
	case a.Rule == policy.UnusualHour:
		lists.GetOrAdd(d.People, a.Person).Hours.add(a.At)
	case a.Rule == policy.NewNetwork:
		lists.GetOrAdd(d.People, a.Person).addNetwork(a.Network)
	}
}
