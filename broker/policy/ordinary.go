package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// This file tells grave revisions from ordinary ones, which need no acknowledgement once two stewards have signed them.
// The result affects only alerts. Brokers replay old revisions, so a released result must not change.

// classifiedVersion is the newest format version whose role fields IsOrdinary knows.
const classifiedVersion = 9

// IsOrdinary reports whether the next revision leaves alone the admins, brokers, identity providers, break-glass,
// recording keys and alerts. It does not look for root without approval; see Widening.
//
// It names the fields that may change, so a change to a field that is added later is grave by default.
func IsOrdinary(old, next *Document) bool {
	rest := next.rules()
	rest.V = old.V
	rest.Name = old.Name
	rest.People = old.People
	rest.Groups = old.Groups
	rest.Machines = old.Machines
	rest.Roles = old.Roles
	rest.Pools = old.Pools
	rest.HostLabels = old.HostLabels
	rest.HostAddresses = old.HostAddresses
	rest.ListedKeysOnly = old.ListedKeysOnly
	rest.DailyBudget = old.DailyBudget
	if old.Recordings != nil && next.Recordings != nil && next.Recordings.Keep > old.Recordings.Keep {
		rest.Recordings = &Recordings{Recipients: next.Recordings.Recipients, Keep: old.Recordings.Keep}
	}
	if !isSame(old.rules(), rest) || !maps.EqualFunc(old.adminEntries(), next.adminEntries(), isSame) {
		return false
	}

	for _, roles := range []map[statement.RoleName]Role{old.Roles, next.Roles} {
		for name := range roles {
			if !isSame(old.Roles[name].protectedPart(), next.Roles[name].protectedPart()) {
				return false
			}
		}
	}
	return slices.Equal(old.Admins(statement.Operator), next.Admins(statement.Operator)) &&
		slices.Equal(old.Admins(statement.Auditor), next.Admins(statement.Auditor))
}

// adminEntries returns the keys and other details of all stewards, operators, auditors and blockers.
func (d *Document) adminEntries() map[statement.Person]PersonEntry {
	entries := map[statement.Person]PersonEntry{}
	for _, user := range slices.Concat(d.Stewards.People, d.Admins(statement.Operator), d.Admins(statement.Auditor), d.Blockers) {
		entries[user] = d.People[user]
	}
	return entries
}

// protectedPart returns the part of a role that an ordinary revision must leave as it is.
func (r Role) protectedPart() Role {
	isUnclassified := func(f roleField) bool { return f.version(r) > classifiedVersion }
	if r.Admin != "" || slices.ContainsFunc(roleFields, isUnclassified) {
		return r
	}
	return Role{Trusts: r.Trusts, OnAlert: r.OnAlert, ExpectChanges: r.ExpectChanges}
}
