package policyfile

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// adminField is the roleFields entry for a role's "admin" key.
var adminField = roleField{
	key: "admin",
	read: func(r *reader, n *node, role *policy.Role) {
		r.parseInto(n, "admin", &role.Admin, statement.ParseAdmin)
	},
	write: func(_ style, r policy.Role) string { return string(r.Admin) },
	diff: diffValue("makes its holder %s", "no longer makes its holder an admin",
		func(r policy.Role) string { return when(r.Admin != "", "an "+string(r.Admin)) }),
	gives: func(r policy.Role) []string { return adminRights[r.Admin] },
}

var adminRights = map[statement.Admin][]string{
	statement.Operator: {"act as an operator: enrol and remove hosts, change the cluster, reset TOTP, handle alerts, make backups"},
	statement.Auditor:  {"act as an auditor: read the audit log and session recordings, review emergency access, handle alerts"},
}
