package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// A blocker is an entry in People whose keys can only block users. It is meant for an HR system or a directory hook.
// Unlike other entries it has no account, because listed_keys_only would let its keys log in to that account.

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

// otherRights describes everything that the document gives to a blocker besides its keys, sorted.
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
