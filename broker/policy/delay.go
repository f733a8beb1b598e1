package policy

import (
	"bytes"
	"encoding/json/v2"
	"slices"

	"pim-ssh/broker/statement"
)

// If Stewards.Delay is set, a revision that stewards signed must wait before it takes effect. This file implements the
// exception: a revision that gives nobody more access takes effect at once.
//
// The code names the fields from which entries may be removed, and requires all other fields to be unchanged. So if a
// field is added to the policy later, changes to it are delayed by default.

// delayVersion is the format version that added Stewards.Delay and Document.Stops.
const delayVersion = 6

// Delays reports whether the next revision would be delayed if only stewards signed it.
func (d *Document) Delays(next *Document) bool {
	return d.Stewards.Delay != 0 && !d.onlyRemoves(next)
}

// onlyRemoves reports whether the next revision does nothing but remove users, keys or eligibility. It may also change
// the policy's expiry, its name and the descriptions of roles.
//
// The result is false for removals that give someone more power. Removing a steward or a steward's key could keep that
// steward from cancelling a revision. Removing a role would let its accounts accept ordinary logins again. Removing a
// part of a quorum, or any other condition, makes a grant easier to get. Removing a user's SSO subject would make their
// SSO login count as a second user, who could approve their requests.
func (d *Document) onlyRemoves(next *Document) bool {
	// Undo the permitted changes in a copy of the next revision. The copy must then equal this document.
	rest := next.rules()
	rest.People = d.People
	rest.Groups = d.Groups
	rest.Machines = d.Machines
	rest.Roles = d.Roles
	rest.Operators = d.Operators
	rest.Auditors = d.Auditors
	rest.AuditorGroups = d.AuditorGroups
	rest.Blockers = d.Blockers
	rest.Name = d.Name

	for key := range next.Pins {
		// The next revision confirms the host enrolments and removals that this key has signed (see pins.go). If the
		// key has already lost its operator rights, those messages are in doubt now. Confirming them would add trust,
		// so the revision must wait for the delay.
		if !d.AcceptsOperator(statement.Signer{Key: key, Presence: true, Verified: true}) {
			return false
		}
	}

	return d.onlyRemovesPeople(next) &&
		shrinks(d.Groups, next.Groups, isSubset) &&
		shrinks(d.Machines, next.Machines, isSame) &&
		isSubset(d.Operators, next.Operators) &&
		isSubset(d.Auditors, next.Auditors) &&
		isSubset(d.AuditorGroups, next.AuditorGroups) &&
		isSubset(d.Blockers, next.Blockers) &&
		len(d.Roles) == len(next.Roles) &&
		shrinks(d.Roles, next.Roles, Role.onlyRemoves) &&
		isSame(d.rules(), rest)
}

func (d *Document) onlyRemovesPeople(next *Document) bool {
	for _, steward := range d.Stewards.People {
		if !slices.Equal(d.People[steward].Keys, next.People[steward].Keys) {
			return false
		}
	}
	if len(next.People) < len(d.People) && d.opensDirectoryAccounts() {
		// Removing a user frees their Unix account. An SSO user with the same account name could then log in to it,
		// which is new access.
		return false
	}
	return shrinks(d.People, next.People, func(before, after PersonEntry) bool {
		shrunk := isSubset(before.Keys, after.Keys) && isSubset(before.Passkeys, after.Passkeys)
		after.Keys = before.Keys
		after.Passkeys = before.Passkeys
		return shrunk && isSame(before, after)
	})
}

// opensDirectoryAccounts reports whether a role logs users in to an account that an identity provider names.
func (d *Document) opensDirectoryAccounts() bool {
	for _, role := range d.Roles {
		if role.OwnAccount != OwnAccountNone && len(DirectoryGroups(role.AskerNames())) > 0 {
			return true
		}
	}
	return false
}

// onlyRemoves reports whether the role's next version only removes requesters, approvers or reviewers, or shortens
// their eligibility.
func (r Role) onlyRemoves(next Role) bool {
	requesters := slices.Clone(r.Dated)
	for _, name := range r.Eligible {
		requesters = append(requesters, Eligibility{Who: name})
	}
	fallbackContains := func(a, b Fallback) bool { return a.After == b.After && isSubset(a.From, b.From) }
	shrunk := isSubset(r.Eligible, next.Eligible) &&
		covers(requesters, next.Dated, Eligibility.contains) &&
		covers(r.Active, next.Active, Eligibility.contains) &&
		covers(r.Fallback, next.Fallback, fallbackContains)

	// The fields that may change have been dealt with. Reset them in our copy of next, so that the comparison below
	// finds only changes to other fields.
	next.Eligible = r.Eligible
	next.Dated = r.Dated
	next.Active = r.Active
	next.Fallback = r.Fallback
	next.Description = r.Description
	if r.Review != nil && next.Review != nil && isSubset(r.Review.By, next.Review.By) {
		review := *next.Review
		review.By = r.Review.By
		next.Review = &review
	}
	return shrunk && isSame(r.withApproversOf(next), next)
}

// withApproversOf returns a copy of r whose quorum lists only the approvers who are in both roles' quorums. The number
// of required approvals is unchanged.
func (r Role) withApproversOf(other Role) Role {
	kept := slices.Clone(other.Approvals.From)
	for _, part := range other.And {
		kept = append(kept, part.From...)
	}
	keep := func(names []Name) []Name {
		return slices.DeleteFunc(slices.Clone(names), func(name Name) bool { return !slices.Contains(kept, name) })
	}
	r.Approvals.From = keep(r.Approvals.From)
	r.And = slices.Clone(r.And)
	for i := range r.And {
		r.And[i].From = keep(r.And[i].From)
	}
	sortQuorum(&r)
	return r
}

// contains reports whether the other eligibility gives nothing beyond this one.
func (e Eligibility) contains(other Eligibility) bool {
	startsNoEarlier := e.From <= other.From
	endsNoLater := e.Until == 0 || (other.Until != 0 && other.Until <= e.Until)
	return e.Who == other.Who && startsNoEarlier && endsNoLater && (e.Hosts == nil || isSame(e.Hosts, other.Hosts))
}

// rules returns a copy of the document for comparing the settings of two revisions. It resets the fields that describe
// only this revision, such as its number and expiry.
func (d *Document) rules() Document {
	rules := *d
	rules.Revision = 0
	rules.Previous = ""
	rules.Pins = nil
	rules.Stops = ""
	rules.Expires = 1 // not 0, because a zero time cannot be encoded as JSON for the comparison
	return rules
}

// shrinks reports whether a map has not grown from before to after. There must be no new keys, and within(oldValue,
// newValue) must be true for each key that remains.
func shrinks[K comparable, V any](before, after map[K]V, within func(before, after V) bool) bool {
	for key, value := range after {
		if old, had := before[key]; !had || !within(old, value) {
			return false
		}
	}
	return true
}

// covers reports whether a list has gained nothing from before to after. For each item in the new list, the old list
// must have an item for which within(oldItem, newItem) is true.
func covers[T any](before, after []T, within func(before, after T) bool) bool {
	for _, item := range after {
		if !slices.ContainsFunc(before, func(old T) bool { return within(old, item) }) {
			return false
		}
	}
	return true
}

// isSubset reports whether every element of the list "after" is also in the list "before". Both lists must be sorted.
func isSubset[T ~string](before, after []T) bool {
	for _, member := range after {
		if _, had := slices.BinarySearch(before, member); !had {
			return false
		}
	}
	return true
}

// isSame reports whether two parts of documents would be signed as the same bytes.
func isSame[T any](a, b T) bool {
	x, errA := json.Marshal(a, json.Deterministic(true))
	y, errB := json.Marshal(b, json.Deterministic(true))
	return errA == nil && errB == nil && bytes.Equal(x, y)
}

func (c *checker) checkDelay() {
	delay := c.doc.Stewards.Delay
	path := at("stewards", "delay")
	_, err := statement.ParseHash(c.doc.Stops)
	isInvalidStop := err != nil || delay == 0 || c.doc.Revision < 2
	if c.doc.Stops != "" && isInvalidStop {
		c.report(at("stops"), "must be the hash of a revision that stewards.delay made wait")
	}
	if delay == 0 {
		return
	}
	c.checkVersion(path, delayVersion)
	c.checkDuration(path, delay)
	if c.doc.Breakglass == nil {
		c.report(path, "requires breakglass: without custodians, one steward's stolen key could stop every revision, "+
			"including the one that removes it")
	}
}
