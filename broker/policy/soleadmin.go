package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// HasOtherAdmin reports whether there is an admin of the given kinds (operator or auditor) besides the involved users.
// Being eligible for such a role counts. If there is none, an involved admin may acknowledge their own alert or review
// their own access, because nobody else ever could.
//
// Blocked admins count too. Otherwise an admin could block all the others in order to review their own access.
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

// NamesOther reports whether a list of users and groups includes anybody besides the involved users. It returns true if
// the list has an SSO group, because that group's members are unknown. It ignores the user that runs scheduled backups
// (BackupJob), which cannot act as a reviewer.
func (d *Document) NamesOther(involved []statement.Person, names []Name) bool {
	isOther := func(p statement.Person) bool { return !slices.Contains(involved, p) && !d.IsBackupJob(p) }
	return len(DirectoryGroups(names)) > 0 || len(d.FindMembers(names, 1, isOther)) > 0
}
