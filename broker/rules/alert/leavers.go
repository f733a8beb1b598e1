package alert

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// The alerts about a block or a removal say so if the user is not really out.

// observeCredentials notes which of a user's keys are blocked, and the SSO subject that they last used.
func (d *Detector) observeCredentials(ev event.Event, row summary.Event) {
	switch ev.(type) {
	case *event.RequestFiled, *event.DecisionFiled:
		if signIn := summary.SignInOf(ev, func(uint64) *policy.Document { return d.doc }); signIn != nil {
			lists.GetOrAdd(d.People, statement.Person(row.Actor)).Subject = signIn.Subject
		}
	case *event.KeysBlocked, *event.KeysUnblocked:
		proof, _ := event.ProofOf(ev)
		block := summary.Body[statement.Block](proof)
		user := lists.GetOrAdd(d.People, row.Person)
		user.Blocked = slices.DeleteFunc(user.Blocked, func(key statement.Key) bool { return slices.Contains(block.Keys, key) })
		if !block.Lift {
			user.Blocked = append(user.Blocked, block.Keys...)
		}
	}
}

// missedBlock returns a prefix for the alert about a block, if the SSO user whom it names has another subject.
func (d *Detector) missedBlock(ev event.Event) string {
	proof, _ := event.ProofOf(ev)
	block := summary.Body[statement.SubjectBlock](proof)
	user := d.People[block.Of]
	if d.Rules < feature.LeaverAlerts || !block.Of.FromDirectory() || user == nil || user.Subject == "" || user.Subject == block.Subject {
		return ""
	}
	return fmt.Sprintf("the block missed the subject that %s last used, %q: ", block.Of, user.Subject)
}

// unblockedLeavers returns a suffix for the alert about a revision, if it removes users whose keys still work.
func (d *Detector) unblockedLeavers(next *policy.Document) string {
	var names []statement.Person
	for name, entry := range d.doc.People {
		works := func(key statement.Key) bool {
			_, isStillListed := next.KeyOwner(key)
			return !isStillListed && !slices.Contains(lists.GetOrAdd(d.People, name).Blocked, key)
		}
		if _, stays := next.People[name]; !stays && slices.ContainsFunc(entry.Keys, works) {
			names = append(names, name)
		}
	}
	if d.Rules < feature.LeaverAlerts || len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "; removed, not blocked: " + summary.Some(names, ", ")
}

// isSSOLeaver reports whether a blocker has blocked an SSO user, and nothing is left to do: the block did not miss, and
// the policy has no entry that stewards should remove.
func (d *Detector) isSSOLeaver(e *event.SubjectBlocked) bool {
	block := summary.Body[statement.SubjectBlock](e.Proof)
	_, isListed := d.doc.SubjectOwner(block.Issuer, block.Subject)
	return d.Rules >= feature.OneSignOff && d.doc.Blocker(e.Person) && e.Of.FromDirectory() && !isListed && d.missedBlock(e) == ""
}

// removesBlockedKeys reports whether a revision removes the last of a user's blocked keys, as after a lost laptop. A
// steward's keys do not count, because a blocked key can still sign a revision.
func (d *Detector) removesBlockedKeys(next *policy.Document, name statement.Person) bool {
	user := d.People[name]
	listsOne := func(doc *policy.Document) bool {
		return slices.ContainsFunc(user.Blocked, func(key statement.Key) bool { return doc.HoldsKeyOrPasskey(name, key) })
	}
	return d.Rules >= feature.OneSignOff && user != nil && !d.doc.Steward(name) && listsOne(d.doc) && !listsOne(next)
}
