package alert_test

import (
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/alert"
)

func init() { alert.Difference = policyfile.DifferenceForAlert }
