package summary

import (
	"pim-ssh/broker/statement"
)

// TokenIn returns the token in an enrolment.
func TokenIn(enrolment statement.Proof) statement.HostToken {
	return Body[statement.HostToken](Body[statement.Enrolment](enrolment).Token)
}

func poolText(enrolment statement.Proof) string {
	if pool := TokenIn(enrolment).Pool; pool != "" {
		return " pool " + string(pool)
	}
	return ""
}
