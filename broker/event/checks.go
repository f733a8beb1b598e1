package event

import "pim-ssh/broker"

// StartCheck is what the proposer of a Tick checked for a grant that is to start.
type StartCheck struct {
	Grant  broker.GrantID        `json:"grant"`
	Checks broker.ProposerChecks `json:"judged"`
}

// ChecksOf returns the checks that an event records, of the statement in it or of the Tick that made it. An
// auditor who decides the event again has to trust them.
func ChecksOf(e Event) broker.ProposerChecks {
	switch e := e.(type) {
	case *RequestFiled:
		return e.Checks
	case *DecisionFiled:
		return e.Checks
	case *StatementRefused:
		return e.Checks
	case *FactorEnrolled:
		return e.Checks
	case *HostEnrolled:
		return e.Checks
	case *HostRenewed:
		return e.Checks
	case *HostRemoved:
		return e.Checks
	case *GrantStarted:
		return e.Checks
	case *GrantRevoked:
		return e.Checks
	}
	return broker.ProposerChecks{}
}

// StartChecksOf returns the check of a scheduled start that an event records; nothing for any other event.
func StartChecksOf(e Event) []StartCheck {
	checks := ChecksOf(e)
	if checks == (broker.ProposerChecks{}) {
		return nil
	}
	switch e := e.(type) {
	case *GrantStarted:
		return []StartCheck{{e.Grant, checks}}
	case *GrantRevoked:
		return []StartCheck{{e.Grant, checks}}
	}
	return nil
}
