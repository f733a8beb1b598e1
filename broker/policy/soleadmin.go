package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// HasOtherAdmin reports whether anybody besides the involved users has, or is eligible for, one of the given admin
// duties. If not, an involved admin may acknowledge their own alert or review their own access, because nobody else
// ever could.
//
// Only the policy counts, because an admin could otherwise become the only admin by blocking the others.
func (d *Document) HasOtherAdmin(involved []statement.Person, admins ...statement.Admin) bool {
	var names []Name
	for _, admin := range admins {
		for _, person := range d.permanent(admin) {
			names = append(names, Name(person))
		}
		for _, role := range d.rolesMaking(admin) {
			names = append(names, d.Roles[role].AskerNames()...)
		}
		if admin == statement.Auditor {
			names = append(names, d.AuditorGroups...)
		}
	}
	return d.NamesOther(involved, names)
}

// NamesOther reports whether the names include anybody besides the involved users. An SSO group always counts as
// somebody else, because its members are unknown. The backup job never counts, because brokers accept no review from
// it.
func (d *Document) NamesOther(involved []statement.Person, names []Name) bool {
	isOther := func(p statement.Person) bool { return !slices.Contains(involved, p) && !d.IsBackupJob(p) }
	return len(DirectoryGroups(names)) > 0 || len(d.FindMembers(names, 1, isOther)) > 0
}
