package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequireAdmin checks that the user currently has one of the given admin duties, such as operator or auditor. If not,
// it returns an error that names a role which the user can request to get the duty. If there is no such role, it
// returns the "otherwise" argument.
func RequireAdmin(doc *policy.Document, person statement.Person, otherwise error, admins ...statement.Admin) error {
	for _, admin := range admins {
		if doc.Is(admin, person) {
			return nil
		}
	}
	if role, is := doc.AdminRoleFor(person, admins...); is {
		return Refuse(Denied, "admin-role-inactive", person, role)
	}
	return otherwise
}
