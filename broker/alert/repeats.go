package alert

import (
	"fmt"
	"slices"

	"pim-ssh/broker/feature"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Since rules version 9, each alert rule keeps only one alert open about the same subject. Repeats are still raised, so
// that notifications are sent and on_alert actions run, but they are marked as routine.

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

// track remembers an alert as the open alert about a subject. In this and the following functions, the alert is nil if
// the rule's settings suppressed it.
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

// replaceReminder keeps only the newest alert about a subject open, because it has the current figures.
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
	}
}

// addActors marks users as involved in an alert that now covers their action too, so that they cannot close it
// themselves.
func (a *Alert) addActors(users ...statement.Person) {
	for _, user := range users {
		if !a.Involves(user) {
			a.Actors = append(slices.Clip(a.Actors), user)
		}
	}
}

// trackBrokers notes that the alert about a revision also covers the brokers that the revision adds or removes. When an
// operator later adds or removes such a broker in the cluster, the resulting alert is treated as a repeat.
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
