package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
)

// proposals answers GET /v1/proposals: the policy revision that waits for stewards' signatures.
func proposals(a personRead) (any, error) {
	if !a.seesAllHosts() {
		return nil, broker.Refusef(broker.Denied, "ask a steward", "%s is not an operator, an auditor or a steward", a.person)
	}
	answer := api.Proposals{Rules: a.state.Rules()}
	if p, waits := a.state.Proposal(a.now); waits {
		answer.Waiting = &api.ProposalView{Proof: *p.Proof, By: p.By, At: p.At, Until: p.Until}
	}
	return answer, nil
}
