package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// proposals answers GET /v1/proposals: the policy revision that waits for stewards' signatures, and when the current one
// arrived.
func (s *Server) proposals(a personRead) (any, error) {
	// Whoever may block a user needs to see the proposal, because a block also covers the user's proposed keys.
	mayBlock := a.doc.Blocker(a.person) || a.doc.MayBe(statement.Operator, a.person)
	if !a.seesAllHosts() && !mayBlock {
		return nil, broker.Refusef(broker.Denied, "ask a steward", "%s is not an operator, an auditor or a steward", a.person)
	}
	answer := api.Proposals{Rules: a.state.Rules()}
	if p, waits := a.state.Proposal(a.now); waits {
		answer.Waiting = &api.ProposalView{Proof: *p.Proof, By: p.By, At: p.At, Until: p.Until}
	}
	return afterUnlock(func() (any, error) {
		if s.updateHistory(a.request.Context()) == nil { // ignore errors: stewards can sign without the arrival time
			if revision, received := s.history.NewestRevision(); revision != 0 {
				answer.Current = &api.RevisionTime{Revision: revision, Received: received}
			}
		}
		return answer, nil
	}), nil
}
