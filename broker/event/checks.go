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
	return Field[broker.ProposerChecks](e, "Checks")
}

// StartChecksOf returns the check of a scheduled start that an event records; nothing for any other event.
func StartChecksOf(e Event) []StartCheck {
	checks := ChecksOf(e)
	grant, isOfGrant := findField[broker.GrantID](e, "Grant")
	if !isOfGrant || checks == (broker.ProposerChecks{}) {
		return nil
	}
	return []StartCheck{{grant, checks}}
}
