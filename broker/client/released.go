package client

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
)

// In release 0.2.0, these functions were methods of policy.Document. Those methods remain for compatibility, and call
// the functions that are registered here.
func init() {
	policy.Released.Warnings = lint.Risks
	policy.Released.OpenersWithPage = func(doc *policy.Document, name statement.RoleName) []statement.IssuerName {
		return exposure.Of(doc, 0).ApprovalServer(name).OpensWith
	}
}
