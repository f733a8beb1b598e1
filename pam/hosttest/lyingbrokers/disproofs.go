package lyingbrokers

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// disproofs are policy revisions that each make a valid grant invalid, each in a different way. In every case, the host
// must end the grant permanently.
var disproofs = []*action{
	removeSigner,
	requireApproval,
	revision("remove the role", func(_ *simulation, doc *policy.Document, r *request) {
		if r != nil {
			delete(doc.Roles, r.plan.Request.Role)
		}
	}),
	revision("make only a CI job eligible", editRole(func(_ *simulation, role *policy.Role) {
		role.Eligible = []policy.Name{"test-job"}
		role.Dated = nil
		role.Active = nil
	})),
	revision("let the eligibility start tomorrow", editRole(func(s *simulation, role *policy.Role) {
		for _, name := range role.Eligible {
			role.Dated = append(role.Dated, policy.Eligibility{Who: name, From: s.now().Add(statement.Day),
				Until: s.now().Add(2 * statement.Day)})
		}
		role.Eligible = nil
	})),
	revision("require a longer reason", editRole(func(_ *simulation, role *policy.Role) { role.ReasonLeast = 150 })),
}

var requireApproval = revision("require one more approval", editRole(func(_ *simulation, role *policy.Role) {
	role.Approvals = policy.Approvals{Count: role.Approvals.Count + 1, From: []policy.Name{"approvers"}}
}))

// shortenSSO invalidates the grant that requestLaterBySSO creates. With the shorter lifetime, the requester's SSO login
// expires before the grant's window starts.
var shortenSSO = revision("let SSO logins expire after an hour", func(_ *simulation, doc *policy.Document, _ *request) {
	corp := doc.Issuers["corp"]
	corp.Lasts = hour
	doc.Issuers["corp"] = corp
})
