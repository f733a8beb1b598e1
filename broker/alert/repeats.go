package alert

import (
	"fmt"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// From rules 9, one subject has one open alert of a rule. Its other alerts are raised all the same, so that they are
// sent and roles act on them, but they are routine.

// subject is the hash of a rule and of what its alert is about, such as a user and a network.
type subject uint64

func subjectOf(rule policy.AlertRule, about ...any) subject {
	return subject(shortHash(fmt.Sprintln(rule, about)))
}

// openAlert returns the open alert about a subject, or nil.
func (d *Detector) openAlert(s subject) *Alert {
	if a := d.find(d.Subjects[s]); a != nil && a.IsOpen() {
		return a
	}
	return nil
}

// track makes an alert the one about a subject. Here and below, an alert is nil if its rule's settings suppressed it.
func (d *Detector) track(a *Alert, s subject) {
	if a == nil || !a.IsOpen() || d.Rules < rulesWithLessNoise || len(d.Subjects) >= MaxAlerts {
		return
	}
	if d.Subjects == nil { // earlier releases saved none
		d.Subjects = map[subject]statement.AlertID{}
	}
	d.Subjects[s] = a.ID
}

// foldRepeat makes a new alert routine if its subject still has an open one.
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

// replaceReminder keeps only the newest alert about a subject open, because it has the current figures.
func (d *Detector) replaceReminder(a *Alert, about ...any) {
	if a != nil {
		d.resolve(a.Rule, about...)
		d.track(a, subjectOf(a.Rule, about...))
	}
}

// resolve makes the open alert about a subject routine.
func (d *Detector) resolve(rule policy.AlertRule, about ...any) {
	a := d.openAlert(subjectOf(rule, about...))
	if a != nil && a.Rule == rule && d.doc.Alerts[rule].Severity == "" {
		a.Routine = true
	}
}

// addActors keeps users from closing an alert that now covers their action too.
func (a *Alert) addActors(users ...statement.Person) {
	for _, user := range users {
		if !a.Involves(user) {
			a.Actors = append(slices.Clip(a.Actors), user)
		}
	}
}

// trackBrokers lets a revision's alert cover the operator's step of adding or removing the same brokers.
func (d *Detector) trackBrokers(revision *Alert, next *policy.Document) {
	if revision == nil {
		return
	}
	for _, name := range sortedKeys(next.Brokers) {
		if _, wasListed := d.doc.Brokers[name]; !wasListed {
			d.track(revision, subjectOf(policy.ClusterChange, "added", name))
		}
	}
	for _, name := range sortedKeys(d.doc.Brokers) {
		if _, stays := next.Brokers[name]; !stays {
			d.resolve(policy.ClusterChange, "removed", name)
			d.track(revision, subjectOf(policy.ClusterChange, "removed", name))
		}
	}
}
