package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequireAdmin returns nil if the user is one of these admins now. If they could request a role that makes them one, the
// refusal names that request. Everybody else gets otherwise.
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
