package event

import "pim-ssh/broker"

// StartCheck holds the results of the checks on a scheduled grant that is due to start. The broker that proposes the
// Tick command makes these checks.
type StartCheck struct {
	Grant  broker.GrantID        `json:"grant"`
	Checks broker.ProposerChecks `json:"judged"`
}

// ChecksOf returns the results that an event stores for checks that only the Raft leader could make, such as of a TOTP
// code or a source address. An auditor who replays the event cannot repeat those checks, and has to trust the results.
func ChecksOf(e Event) broker.ProposerChecks {
	return Field[broker.ProposerChecks](e, "Checks")
}

// StartChecksOf returns the leader's checks if the event resulted from a grant's scheduled start, and nil otherwise.
func StartChecksOf(e Event) []StartCheck {
	checks := ChecksOf(e)
	grant, isOfGrant := findField[broker.GrantID](e, "Grant")
	if !isOfGrant || checks == (broker.ProposerChecks{}) {
		return nil
	}
	return []StartCheck{{grant, checks}}
}
