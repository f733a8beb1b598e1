package alert

import (
	"bytes"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// term tracks the alerts about the policy's current expiry date. It is reset when a revision changes that date.
type term struct {
	Began   statement.Time `json:",omitzero"`
	Warned  bool           `json:",omitzero"` // the alert that the policy will soon expire was raised
	Urgent  bool           `json:",omitzero"` // the warning was repeated as critical
	Expired bool           `json:",omitzero"` // the alert that the policy has expired was raised
}

// Alerts about the policy's expiry become critical in its last week, because only critical alerts reach pagers. This
// applies from the rules version feature.CriticalExpiryAlerts on.
const urgentNotice = 7 * statement.Day

// checkExpiry raises an alert before the policy expires, in its last week, and when it has expired.
func (d *Detector) checkExpiry() {
	if !d.isQuiet() {
		return // before rules version 7, the hosts report the policy's expiry instead, as a finding
	}

	expires := d.doc.Expires
	notice := d.duration(policy.PolicyExpiry)
	if length := expires.Sub(d.Term.Began); length <= notice {
		notice = length / 2 // otherwise renewing a short-lived policy would raise the alert at once
	}

	about := Alert{Next: "a steward must run: pim-ssh policy renew"}
	isUrgent := d.Rules >= feature.CriticalExpiryAlerts && d.doc.Alerts[policy.PolicyExpiry].Severity == "" &&
		d.Now.Add(min(notice, urgentNotice)) >= expires
	if isUrgent {
		about.Severity = policy.Critical
	}

	var raised *Alert
	switch {
	case d.Term.Expired:
	case d.Now >= expires:
		d.Term.Warned = true
		d.Term.Expired = true
		raised = d.raise(policy.PolicyExpiry, about, "the policy expired at %s, so hosts refuse all grants", expires)
	case d.Now.Add(notice) >= expires && !d.Term.Warned, isUrgent && !d.Term.Urgent:
		d.Term.Warned = true
		d.Term.Urgent = isUrgent
		raised = d.raise(policy.PolicyExpiry, about, "the policy expires at %s; after that, hosts refuse all grants", expires)
	}
	d.replaceReminder(raised)
}

// withdrawExpiry undoes the policy_expiry alerts that were raised while a clock was ahead, and so are now dated in the
// future. It closes them and resets d.Term, so that they are raised again when the policy really expires.
func (d *Detector) withdrawExpiry(now statement.Time) {
	for i, a := range d.Alerts {
		if d.Rules >= feature.RoutineAlerts && a.Rule == policy.PolicyExpiry && a.At > now {
			d.Alerts[i].Routine = true
			d.Term = term{Began: d.Term.Began}
		}
	}
}

// onlyRenews reports whether the next revision only postpones the policy's expiry. It returns false after a policy fork
// or a revision announced by custodians (d.Contested), because the next revision then also decides which policy wins.
func (d *Detector) onlyRenews(next policy.Document) bool {
	if d.Contested || next.Expires <= d.doc.Expires {
		return false
	}
	next.Revision = d.doc.Revision
	next.Previous = d.doc.Previous
	next.Expires = d.doc.Expires
	payload, err := policy.Encode(new(next.Sorted()))
	return err == nil && bytes.Equal(payload, d.Policy)
}
