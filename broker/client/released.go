package client

import (
	"pim-ssh/broker/alert"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/exposure"
	"pim-ssh/broker/policy/lint"
	"pim-ssh/broker/statement"
)

// Programs written against 0.2.0 call these functions as methods of policy.Document, so register them with package
// policy.
func init() {
	policy.Released.Warnings = lint.Risks
	policy.Released.Alert = alert.Setting
	policy.Released.OpenersWithPage = func(doc *policy.Document, name statement.RoleName) []statement.IssuerName {
		return exposure.Of(doc, 0).Page(name).OpensWith
	}
}
