package brokertest

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// WithAdminRoles removes the policy's permanent operators and auditors. Instead, erin may request the role "operator"
// and frank the role "auditor", each with one approval from the group "approvers". Neither erin nor frank is a steward
// or an approver.
func WithAdminRoles(doc *policy.Document) {
	doc.V = 6
	doc.Operators = nil
	doc.Auditors = nil
	doc.AuditorGroups = nil
	for admin, person := range map[statement.Admin]policy.Name{statement.Operator: "erin", statement.Auditor: "frank"} {
		doc.Roles[statement.RoleName(admin)] = policy.Role{Admin: admin, Eligible: []policy.Name{person},
			Approvals: policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}, Longest: 4 * 3600, Default: 3600, Pending: 24 * 3600}
	}
}

// ForAdmin turns a draft request into a request for an admin role. r.Role must name a role from WithAdminRoles.
func ForAdmin(r *statement.Request) {
	r.Admin = statement.Admin(r.Role)
	r.Hosts = nil
	r.Keys = nil
}
