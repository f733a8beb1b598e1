package alert

import (
	"maps"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A routine alert is logged and sent like any other, but it is not open. A policy that sets a rule's severity keeps
// that rule's alerts open.

const (
	routineRemovals = 5       // hosts a day; one operator's key can remove the whole fleet
	joiningTime     = 7 * day // for a new user to enrol in MFA
)

// rulesWithLessNoise are the first rules under which a leaver's block closes by itself, a network raises one alert, and
// a revision's alert begins with its most dangerous change.
const rulesWithLessNoise = 9

// observeRoutine returns the rule whose alert about an event is routine, if there is one. It must see the event before
// the rules do.
func (d *Detector) observeRoutine(ev event.Event) policy.AlertRule {
	if d.Rules < 8 {
		return ""
	}
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		next, err := policy.Parse(e.Proof.Payload)
		if err != nil {
			return "" // brokers adopt no such policy
		}
		d.observeJoinersAndRenewal(next)
		d.closeLeaversBlocks(next)
		bringsBackLeaver := d.observeLeavers(next)
		if !bringsBackLeaver && !d.Contested && e.StoppedBy == "" && !e.Overtakes && d.doc.IsRoutine(next) {
			return policy.PolicyChange
		}
	case *event.FactorEnrolled:
		if d.Now < getOrAdd(d.People, e.Person).Joined+joiningTime {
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

// observeJoinersAndRenewal notes who is new in a revision. If it expires later, the reminders to renew become routine.
func (d *Detector) observeJoinersAndRenewal(next *policy.Document) {
	for name := range next.People {
		if _, wasListed := d.doc.People[name]; !wasListed {
			getOrAdd(d.People, name).Joined = d.Now
		}
	}
	for i, a := range d.Alerts {
		if a.Rule == policy.PolicyExpiry && next.Expires > d.doc.Expires {
			d.Alerts[i].Routine = true
		}
	}
}

// observeLeavers notes whom a revision removes. It reports whether one returns, which an outdated policy.yaml can cause.
func (d *Detector) observeLeavers(next *policy.Document) bool {
	isListed := func(name statement.Person) bool {
		_, is := next.People[name]
		return is
	}
	returns := slices.ContainsFunc(d.Leavers, isListed)
	d.Leavers = slices.DeleteFunc(slices.Concat(d.Leavers, slices.Sorted(maps.Keys(d.doc.People))), isListed)
	return returns
}

// closeLeaversBlocks makes the block of a user routine when the stewards confirm it by removing that user.
func (d *Detector) closeLeaversBlocks(next *policy.Document) {
	for name, user := range d.People {
		_, wasListed := d.doc.People[name]
		if _, stays := next.People[name]; stays || !wasListed {
			continue
		}
		for _, id := range user.Blocks {
			if a := d.find(id); a != nil && d.doc.Alerts[policy.KeyBlock].Severity == "" && !d.Contested {
				a.Routine = true
			}
		}
		user.Blocks = nil
	}
}

// noteBlock remembers the alert that a user's block has just raised.
func (d *Detector) noteBlock(name statement.Person) {
	_, isListed := d.doc.People[name]
	if a := d.find(d.Position()); a != nil && a.Rule == policy.KeyBlock && isListed && d.Rules >= rulesWithLessNoise {
		user := getOrAdd(d.People, name)
		user.Blocks = append(user.Blocks, a.ID)
	}
}
