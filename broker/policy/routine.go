package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// IsRoutine reports whether the next revision makes only everyday changes: adding users, changing users' groups and
// roles, labelling hosts or removing access. A change to who is an admin or approver is never routine. The result
// affects only alerts, not access.
func (d *Document) IsRoutine(next *Document) bool {
	for name := range next.Roles {
		if !slices.Equal(d.Approvers(name), next.Approvers(name)) {
			return false
		}
	}
	return d.onlyChangesUsers(next)
}

// IsRoutineFromRules9 replaces IsRoutine from rules version 9 on. It treats these changes as routine too: an approver
// leaves the company, a host gets another address, a role gets stricter limits, or a user becomes eligible for a
// limited time.
func IsRoutineFromRules9(old, next *Document) bool {
	hasLeft := func(user statement.Person) bool { return !next.listsUser(Name(user)) }
	// Copy the next revision and undo these extra harmless changes in the copy. Any changes that remain must then pass
	// the usual test.
	rest := *next
	rest.HostAddresses = old.HostAddresses
	rest.Roles = maps.Clone(next.Roles)
	for name, role := range next.Roles {
		if !slices.Equal(slices.DeleteFunc(old.Approvers(name), hasLeft), next.Approvers(name)) {
			return false
		}

		before := old.Roles[name]
		role.Longest = max(role.Longest, before.Longest)
		role.Default = max(role.Default, before.Default)
		role.Pending = max(role.Pending, before.Pending)
		role.ReasonLeast = min(role.ReasonLeast, before.ReasonLeast)
		role.Approvals.Count = min(role.Approvals.Count, before.Approvals.Count)
		if role.Admin == "" && !role.NeedsNoApproval() {
			role.Dated = lists.Drop(role.Dated, func(e Eligibility) bool { return next.listsUser(e.Who) })
		}
		rest.Roles[name] = role
	}
	return old.onlyChangesUsers(&rest)
}

func (d *Document) listsUser(who Name) bool {
	_, isUser := d.People[statement.Person(who)]
	return isUser
}

// onlyChangesUsers reports whether the next revision makes only the everyday changes that IsRoutine describes. It does
// not check that the roles' approvers stay the same; the caller must do that.
func (d *Document) onlyChangesUsers(next *Document) bool {
	// Copy the next revision and undo the routine changes in the copy. The revision is routine only if all changes that
	// remain just remove access.
	rest := *next
	rest.Groups = d.Groups
	rest.HostLabels = d.HostLabels
	rest.People = maps.Clone(d.People)
	for name := range d.People {
		if entry, stays := next.People[name]; stays {
			rest.People[name] = entry
		}
	}

	rest.Roles = maps.Clone(next.Roles)
	for name, role := range next.Roles {
		role.Eligible = lists.Drop(role.Eligible, next.listsUser)
		rest.Roles[name] = role
	}

	return d.onlyRemoves(&rest) &&
		slices.Equal(d.Admins(statement.Operator), next.Admins(statement.Operator)) &&
		slices.Equal(d.Admins(statement.Auditor), next.Admins(statement.Auditor))
}
