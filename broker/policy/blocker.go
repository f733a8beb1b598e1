package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// A blocker is an entry in People whose keys can only block users. It is meant for an HR system or a directory hook.
// Unlike other entries, it must have no Unix account. On hosts with the listed_keys_only setting, a user's keys can log
// in to their account, and a blocker must not be able to log in.

// blockersVersion is the format version that added Blockers.
const blockersVersion = 6

// Blocker reports whether the name is a blocker's.
func (d *Document) Blocker(person statement.Person) bool { return slices.Contains(d.Blockers, person) }

// SafeFromBlockers reports whether blockers are forbidden to block the user. Stewards and custodians are protected,
// because they must be able to recover from the theft of a blocker's key.
func (d *Document) SafeFromBlockers(person statement.Person) bool {
	_, isCustodian := d.Custodians()[CustodianName(person)]
	return isCustodian || slices.Contains(d.Stewards.People, person)
}

func (c *checker) checkBlockers() {
	c.checkKnown(at("blockers"), c.doc.Blockers)
	for _, blocker := range c.doc.Blockers {
		path := at("blockers", string(blocker))
		c.checkVersion(path, blockersVersion)
		for _, right := range c.doc.otherRights(blocker) {
			c.report(path, "a blocker can only block, but %s also %s: give the blocker its own entry under people, "+
				"with nothing but keys", blocker, right)
		}
	}
}

// otherRights lists the rights that the policy gives to a blocker although a blocker must not have them. The results
// are phrases for an error message, such as "is an operator", and are sorted.
func (d *Document) otherRights(blocker statement.Person) []string {
	entry := d.People[blocker]
	rights := map[string]bool{
		"has an account":              entry.Account != "",
		"has subjects":                len(entry.Subjects) > 0,
		"has a passkey":               len(entry.Passkeys) > 0,
		"is a steward or a custodian": d.SafeFromBlockers(blocker),
		"is an operator":              slices.Contains(d.Operators, blocker),
		"is an auditor":               slices.Contains(d.Auditors, blocker),
	}

	for group, members := range d.Groups {
		rights["is in group "+string(group)] = slices.Contains(members, blocker)
	}
	for name, role := range d.Roles {
		isReviewer := role.Review != nil && slices.Contains(role.Review.By, Name(blocker))
		rights["is named in role "+string(name)] = slices.Contains(role.Names(), Name(blocker)) || isReviewer
	}

	maps.DeleteFunc(rights, func(_ string, has bool) bool { return !has })
	return slices.Sorted(maps.Keys(rights))
}
