package alert

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// Since rules version 9, each alert rule keeps only one alert open about the same subject. Repeats are still raised, so
// that notifications are sent and on_alert actions run, but they are marked as routine.

// subject is the hash of a rule and of what its alert is about, such as a user and a network.
type subject uint64

func subjectOf(rule policy.AlertRule, about ...any) subject {
	return subject(shortHash(fmt.Sprintln(rule, about)))
}

// openAlert returns the alert that d.track stored under the key s, or nil if there is none or it has been closed.
func (d *Detector) openAlert(s subject) *Alert {
	if a := d.find(d.Subjects[s]); a != nil && a.IsOpen() {
		return a
	}
	return nil
}

// track stores an open alert under the key s, so that later alerts about the same thing can be recognised as repeats.
// Like the functions below, it accepts a nil alert, which d.raise returns if the rule's settings suppress the alert.
func (d *Detector) track(a *Alert, s subject) {
	if a == nil || !a.IsOpen() || d.Rules < feature.LessAlertNoise || len(d.Subjects) >= MaxAlerts {
		return
	}
	if d.Subjects == nil { // nil in state saved by earlier releases
		d.Subjects = map[subject]statement.AlertID{}
	}
	d.Subjects[s] = a.ID
}

// foldRepeat marks a new alert as routine if an earlier alert about the same subject is still open.
func (d *Detector) foldRepeat(a *Alert, about ...any) {
	if a == nil || d.doc.Alerts[a.Rule].Severity != "" {
		return
	}
	s := subjectOf(a.Rule, about...)
	if first := d.openAlert(s); first != nil {
		a.Routine = true
		first.addActors(a.Actors...)
	}
	d.track(a, s)
}

// replaceReminder closes the previous alert about the same thing, and leaves only the new alert open, because the new
// one has the current figures.
func (d *Detector) replaceReminder(a *Alert, about ...any) {
	if a != nil {
		d.resolve(a.Rule, about...)
		d.track(a, subjectOf(a.Rule, about...))
	}
}

// resolve closes the open alert about a subject by marking it as routine, unless the policy sets the rule's severity.
func (d *Detector) resolve(rule policy.AlertRule, about ...any) {
	a := d.openAlert(subjectOf(rule, about...))
	if a != nil && a.Rule == rule && d.doc.Alerts[rule].Severity == "" {
		a.Routine = true
		a.ClosedBy = d.signOff
	}
}

// addActors adds users to a.Actors, so that they cannot acknowledge the alert themselves. It is used when a later
// action of theirs is merged into this alert.
func (a *Alert) addActors(users ...statement.Person) {
	for _, user := range users {
		if !a.Involves(user) {
			a.Actors = append(slices.Clip(a.Actors), user)
		}
	}
}

// trackBrokers avoids two open alerts for one change of brokers. Adding or removing a broker takes both a policy
// revision and an operator's change to the cluster. If the operator's change comes later, its alert counts as a repeat
// of the revision's alert.
func (d *Detector) trackBrokers(revision *Alert, next *policy.Document) {
	if revision == nil {
		return
	}
	for _, name := range lists.SortedKeys(next.Brokers) {
		if _, wasListed := d.doc.Brokers[name]; !wasListed {
			d.track(revision, subjectOf(policy.ClusterChange, "added", name))
		}
	}
	for _, name := range lists.SortedKeys(d.doc.Brokers) {
		if _, stays := next.Brokers[name]; !stays {
			d.resolve(policy.ClusterChange, "removed", name)
			d.track(revision, subjectOf(policy.ClusterChange, "removed", name))
		}
	}
}
