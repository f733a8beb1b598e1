package alert

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// From rules version 10, an open alert about a revision means that no second steward has seen it, or that it is grave.

// revisionIn returns the revision that an event adopts or announces. It returns nil for any other event, and for a
// policy that does not parse, which brokers never accept.
func revisionIn(ev event.Event) (next *policy.Document) {
	switch ev.(type) {
	case *event.PolicyAdopted, *event.PolicyAnnounced:
		proof, _ := event.ProofOf(ev)
		next, _ = policy.Parse(proof.Payload)
	}
	return next
}

// isReviewed reports whether two different stewards have signed the next revision, and it is not grave.
func (d *Detector) isReviewed(next *policy.Document, proof statement.Proof) bool {
	if d.Rules < feature.ReviewedRevisions {
		return false
	}
	stewards := map[statement.Person]bool{}
	signers, _ := statement.OpenPayload(statement.KindPolicy, proof) // brokers have verified it
	for _, signer := range signers {
		user, _ := d.doc.KeyOwner(signer.Key)
		isBlocked := d.People[user] != nil && slices.Contains(d.People[user].Blocked, signer.Key) // a thief may have it
		if d.doc.Steward(user) && d.doc.Stewards.SecondFactor.ShownBy(signer) && !isBlocked {
			stewards[user] = true
		}
	}
	return len(stewards) >= 2 && policy.IsOrdinary(d.doc, d.withoutShorterRetention(*next)) &&
		d.opensRoot(next, false) == nil && d.opensRoot(next, true) == nil
}

// describeRevision lists the next revision's changes for its alert. A change to a label or a group looks harmless, so
// the list begins with what it does to root.
func (d *Detector) describeRevision(next *policy.Document) []string {
	changes := d.difference(d.doc, next, d.Rules >= feature.LessAlertNoise)
	if d.Rules < feature.ReviewedRevisions {
		return changes
	}
	if opened := d.newWaysToRoot(next); opened != nil {
		return append([]string{"it affects root without approval (" + summary.Some(opened, ", ") + ")"}, changes...)
	}
	return changes
}

// newWaysToRoot is opensRoot for a revision's alert. Emergency roles count from rules version 11.
func (d *Detector) newWaysToRoot(next *policy.Document) []string {
	if ways := d.opensRoot(next, false); ways != nil || d.Rules < feature.WiderRootIsGrave {
		return ways
	}
	return d.opensRoot(next, true)
}

// opensRoot names the roles and hosts through which the next revision may give anybody root without approval where,
// when or as they did not have it.
func (d *Detector) opensRoot(next *policy.Document, withEmergencies bool) (ways []string) {
	w := policy.Widening{Old: d.doc, Next: next, Now: d.Now, Emergencies: withEmergencies, Accounts: d.Rules >= feature.WiderRootIsGrave}
	hosts := maps.Clone(d.Hosts)
	for name := range next.LabelsByHost() { // a revision can label a host before it enrols
		lists.GetOrAdd(hosts, name)
	}
	for name := range next.Pools { // or relabel a pool that has no hosts yet
		if _, isOld := d.doc.Pools[name]; isOld && d.Rules >= feature.WiderRootIsGrave {
			hosts[statement.HostName("pool "+name)] = &host{Pool: name}
		}
	}
	guardedBefore, guardedNext := hostsThatGuardRoot(d.doc), hostsThatGuardRoot(next)
	for name, h := range hosts {
		old, now := h.enrolment().Under(name, d.doc).Labels, h.enrolment().Under(name, next).Labels
		if selectsAny(guardedBefore, name, old) && !selectsAny(guardedNext, name, now) {
			ways = append(ways, "root's own keys on "+string(name))
		}
		if !maps.Equal(old, now) {
			w.Relabelled = append(w.Relabelled, policy.RelabelledHost{Name: name, Old: old, Next: now})
		}
	}

	for name := range next.Roles {
		if !w.HasUnapproved(name) || lint.RiskOf(next, name).Level != lint.High {
			continue
		}
		// A role can come to lead to root through a change to another role that shares its account.
		if w.Widens(name) || lint.RiskOf(d.doc, name).Level != lint.High {
			ways = append(ways, "role "+string(name))
		}
	}
	slices.Sort(ways)
	return ways
}

// hostsThatGuardRoot selects the hosts on which a login as root needs a grant.
func hostsThatGuardRoot(doc *policy.Document) (selectors []policy.Selector) {
	for _, role := range doc.Roles {
		if slices.Contains(role.GrantOnlyAccounts(), "root") {
			selectors = append(selectors, role.Hosts)
		}
	}
	return selectors
}

func selectsAny(selectors []policy.Selector, host statement.HostName, labels map[string]string) bool {
	return slices.ContainsFunc(selectors, func(s policy.Selector) bool { return s.Selects(host, labels) })
}
