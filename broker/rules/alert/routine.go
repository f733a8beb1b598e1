package alert

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// A routine alert is logged and sent like any other, but nobody has to acknowledge it. If the policy sets a rule's
// severity, that rule's alerts stay open instead.

const (
	routineRemovals = 5       // how many host removals a day are routine; limited because one operator's key can remove every host
	joiningTime     = 7 * day // how long a new user's MFA enrolment counts as routine
)

// observeRoutine recognises routine events, such as a harmless policy change, whose alerts need no acknowledgement. It
// returns the alert rule that such an event triggers, or "" if the event is not routine. Call it before the alert rules
// see the event. The argument next is the result of revisionIn.
func (d *Detector) observeRoutine(ev event.Event, next *policy.Document) policy.AlertRule {
	if d.Rules < feature.RoutineAlerts {
		return ""
	}

	switch e := ev.(type) {
	case *event.PolicyAdopted:
		if next == nil {
			return ""
		}
		d.observeJoinersAndRenewal(next)
		bringsBackLeaver := d.observeLeavers(next)

		if d.Contested || e.StoppedBy != "" || e.Overtakes {
			return ""
		}
		if (!bringsBackLeaver && d.isHarmless(next)) || d.isReviewed(next, e.Proof) {
			d.resolve(policy.PolicyChange, e.Proof.Hash())
			return policy.PolicyChange
		}
		// This revision was announced earlier, at the start of its delay. That raised an alert, so this second alert is
		// routine.
		if e.Proof.Hash() == d.Waiting {
			return policy.PolicyChange
		}
	case *event.PolicyAnnounced:
		if next != nil && !d.Contested && d.isReviewed(next, e.Proof) {
			return policy.PolicyChange
		}
	case *event.KeysBlocked:
		if d.Rules >= feature.LessAlertNoise && slices.Contains(d.Leavers, e.Of) {
			return policy.KeyBlock
		}
	case *event.SubjectBlocked:
		if d.isSSOLeaver(e) {
			return policy.KeyBlock
		}
	case *event.FactorEnrolled:
		if d.Now < lists.GetOrAdd(d.People, e.Person).Joined+joiningTime {
			return policy.FactorChange
		}
	case *event.HostRemoved:
		d.Today["removals"]++
		if d.Today["removals"] <= routineRemovals {
			return policy.HostRemoved
		}
	case *event.RecordArchived:
		return policy.ClusterChange
	}
	return ""
}

// observeJoinersAndRenewal notes which users a revision adds. If the revision postpones the policy's expiry, it also
// closes the policy_expiry alerts.
func (d *Detector) observeJoinersAndRenewal(next *policy.Document) {
	for name := range next.People {
		if _, wasListed := d.doc.People[name]; !wasListed {
			lists.GetOrAdd(d.People, name).Joined = d.Now
		}
	}
	for i, a := range d.Alerts {
		if a.Rule == policy.PolicyExpiry && next.Expires > d.doc.Expires {
			d.Alerts[i].Routine = true
		}
	}
}

// observeLeavers notes which users a revision removes. It reports whether the revision brings back a removed user, as
// can happen with an outdated policy.yaml.
func (d *Detector) observeLeavers(next *policy.Document) bool {
	isListed := func(name statement.Person) bool {
		_, is := next.People[name]
		return is
	}
	for name := range d.doc.People {
		if (!isListed(name) || d.removesBlockedKeys(next, name)) && !d.Contested {
			// Close any alert about the user's keys being blocked. By removing the user or those keys, the stewards
			// have agreed with the block.
			d.resolve(policy.KeyBlock, name)
		}
	}
	returns := slices.ContainsFunc(d.Leavers, isListed)
	d.Leavers = slices.DeleteFunc(slices.Concat(d.Leavers, lists.SortedKeys(d.doc.People)), isListed)
	return returns
}

// isHarmless reports whether the next revision makes only routine changes, so that nobody has to acknowledge the alert
// about it.
func (d *Detector) isHarmless(next *policy.Document) bool {
	if d.Rules < feature.LessAlertNoise {
		return d.doc.IsRoutine(next)
	}
	for name := range next.Roles {
		if d.widensUnapproved(next, name) && lint.RiskOf(next, name).Level == lint.High {
			return false
		}
	}
	return policy.IsRoutineFromRules9(d.doc, d.withoutShorterRetention(*next)) &&
		(d.Rules < feature.ReviewedRevisions || d.newWaysToRoot(next) == nil)
}

// widensUnapproved reports whether the next revision extends the access that a role gives without approval: to more
// users, until a later date, or to more hosts.
func (d *Detector) widensUnapproved(next *policy.Document, role statement.RoleName) bool {
	before := usersWithoutApproval(d.doc, role)
	for user, until := range usersWithoutApproval(next, role) {
		if until > before[user] {
			return true
		}
	}

	if !next.Roles[role].Approvals.None && len(next.Roles[role].Active) == 0 {
		return false
	}
	for name, h := range d.Hosts {
		isReached := func(doc *policy.Document) bool {
			return doc.Roles[role].Hosts.Selects(name, h.enrolment().Under(name, doc).Labels)
		}
		if isReached(next) && !isReached(d.doc) {
			return true
		}
	}
	return false
}

// usersWithoutApproval returns the users who can get a role without approval, each with the time at which that right
// ends. Emergency access, which is reviewed afterwards, does not count.
func usersWithoutApproval(doc *policy.Document, name statement.RoleName) map[statement.Person]statement.Time {
	role := doc.Roles[name]
	if !role.Approvals.None {
		role = policy.Role{Active: role.Active}
	}

	until := map[statement.Person]statement.Time{}
	for _, user := range doc.Members(role.Eligible) {
		until[user] = broker.Never
	}
	for _, e := range slices.Concat(role.Dated, role.Active) {
		for _, user := range doc.Members([]policy.Name{e.Who}) {
			until[user] = max(until[user], cmp.Or(e.Until, broker.Never))
		}
	}
	return until
}
