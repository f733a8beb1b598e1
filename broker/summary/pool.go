package summary

import (
	"fmt"

	"pim-ssh/broker/event"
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

func renewalText(e *event.HostRenewed) string {
	if e.Returned {
		return "rejoins" + poolText(e.Proof)
	}
	return "renews its enrolment in" + poolText(e.Proof)
}

func dropText(e *event.HostDropped) string {
	if e.Why.IsZero() {
		return fmt.Sprintf("host %s leaves pool %s: it stopped reporting", e.Host, e.Pool)
	}
	return fmt.Sprintf("host %s leaves pool %s: %s", e.Host, e.Pool, e.Why)
}
