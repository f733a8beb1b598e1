package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// proposals answers GET /v1/proposals. It returns the proposed policy revision that is waiting for stewards'
// signatures, if any. It also says when the brokers received the revision that is now in force.
func (s *Server) proposals(a personRead) (any, error) {
	// Anyone who may block users may also see the proposed revision. They need it because blocking a user must also
	// block any keys that the proposal would add for that user.
	mayBlock := a.doc.Blocker(a.person) || a.doc.MayBe(statement.Operator, a.person)
	if !a.seesAllHosts() && !mayBlock {
		return nil, broker.Refusef(broker.Denied, "ask a steward", "%s is not an operator, an auditor or a steward", a.person)
	}
	answer := api.Proposals{Rules: a.state.Rules()}
	if p, waits := a.state.Proposal(a.now); waits {
		answer.Waiting = &api.ProposalView{Proof: *p.Proof, By: p.By, At: p.At, Until: p.Until}
	}
	return afterUnlock(func() (any, error) {
		// If the history cannot be updated, leave out when the current revision arrived. Stewards do not need that in
		// order to sign.
		if s.updateHistory(a.request.Context()) == nil {
			if revision, received := s.history.NewestRevision(); revision != 0 {
				answer.Current = &api.RevisionTime{Revision: revision, Received: received}
			}
		}
		return answer, nil
	}), nil
}
