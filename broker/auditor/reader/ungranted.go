package reader

import (
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/eventcheck"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
)

// verifyUngranted returns the verdict on a request that, according to the audit log, was not granted.
func (g *gathering) verifyUngranted(trust hostverify.Trust, a *summary.Access) (verdict.Verdict, error) {
	events, _, err := g.eventsOf(a)
	if err != nil {
		return verdict.Verdict{}, err
	}
	about := eventcheck.Subject{Holder: fsm.Signer{Person: a.Person, SignIn: a.SignIn.Claims()}, Role: a.Role}
	if wrong := eventcheck.CheckRequest(trust, about, events); wrong != nil {
		return failure("", fmt.Errorf("%s failed verification: %w", a.ID, wrong)), nil
	}

	// The request may have been granted after all: a host says so, or it was pending in a backup that was restored.
	s := g.auditLog
	var doubts []verdict.Reason
	for _, r := range s.missing.found {
		if r.Grant.Stem() == broker.RequestID(a.ID).Stem() {
			doubts = append(doubts, r)
		}
	}
	restores, err := s.restoresFrom(a.Events[0])
	if len(restores) > 0 && firstAfterBackup(restores[0]) <= a.Events[len(a.Events)-1] {
		doubts = append(doubts, restoreGap(s.lastKeptBy(restores[0]), restores[0].At))
	}
	return verdict.Of(doubts...), err
}
