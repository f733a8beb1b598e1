package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequireAdmin returns nil if the user currently has one of these admin duties. If the user could get one by requesting
// a role, the error names that role. In all other cases it returns the error passed as otherwise.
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
