package alert_test

import (
	"pim-ssh/broker/alert"
	"pim-ssh/broker/policy/policyfile"
)

func init() { alert.Difference = policyfile.DifferenceForAlert }
