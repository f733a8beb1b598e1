package client

import (
	"pim-ssh/broker/alert"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/lint"
)

// Programs written against 0.2.0 call these as methods of the document that Client.Policy returns.
func init() {
	policy.Released.Warnings = lint.Risks
	policy.Released.Alert = alert.Setting
}
