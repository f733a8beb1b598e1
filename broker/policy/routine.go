package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// IsRoutine reports whether the next revision only adds users, changes users' groups and roles, labels hosts or removes
// access, and keeps all admins and approvers. Only alerts depend on it.
func (d *Document) IsRoutine(next *Document) bool {
	rest := *next // without the routine changes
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
		if !slices.Equal(d.Approvers(name), next.Approvers(name)) {
			return false
		}
		role.Eligible = slices.DeleteFunc(slices.Clone(role.Eligible), func(who Name) bool {
			_, isUser := next.People[statement.Person(who)]
			return isUser
		})
		rest.Roles[name] = role
	}
	return d.onlyRemoves(&rest) &&
		slices.Equal(d.Admins(statement.Operator), next.Admins(statement.Operator)) &&
		slices.Equal(d.Admins(statement.Auditor), next.Admins(statement.Auditor))
}
