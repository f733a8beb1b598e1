package fsm

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Announced is a policy revision that is waiting for its delay to pass. It takes effect at the time in the From field,
// unless a revision without a delay is adopted first.
//
// One waiting revision cannot replace another. Otherwise two revisions could keep replacing each other, and neither
// would ever take effect.
type Announced struct {
	Revision uint64          `json:"revision"`
	Index    uint64          `json:"index"` // index of the PolicyAnnounced event
	From     statement.Time  `json:"from"`
	Proof    statement.Proof `json:"proof"`

	Stewards []statement.Person `json:"stewards,omitempty"` // who signed the revision; empty if custodians did
}

// Announced returns the policy revision that is waiting for its delay to pass, if there is one.
func (s *State) Announced() (Announced, bool) {
	if s.announced == nil {
		return Announced{}, false
	}
	return *s.announced, true
}

// announce handles a policy revision that must wait for a delay. When the revision is first submitted, a
// PolicyAnnounced event is logged. When it is submitted again after the delay, it is adopted.
//
// The second submission normally comes from the leader's periodic Tick command. Because it is an ordinary submission,
// an auditor can replay it from the PolicyAdopted event alone, without knowing about the Tick.
func (t *transition) announce(early *policy.Announced, p statement.Proof) (Outcome, error) {
	next, err := t.chain.Adopt(p)
	if err != nil {
		return Outcome{}, policyRefusal(err)
	}
	if err := t.state.checkVoterListed(next); err != nil {
		return Outcome{}, err
	}

	switch announced := t.state.announced; {
	case announced == nil:
		t.addEvent(&event.PolicyAnnounced{Revision: early.Revision, From: t.now.Add(early.Delay), Proof: p,
			Stewards: early.Stewards})
	case announced.Proof.Hash() != p.Hash() && len(announced.Stewards) > 0:
		return Outcome{}, broker.Refuse(broker.Conflict, "policy-waits", announced.Revision, announced.From)
	case announced.Proof.Hash() != p.Hash():
		return Outcome{}, broker.Refuse(broker.Conflict, "policy-announced", announced.Revision, announced.From)
	case t.now < announced.From:
		return Outcome{Index: announced.Index}, nil
	default:
		adopted := &event.PolicyAdopted{Revision: early.Revision, Proof: announced.Proof}
		if len(announced.Stewards) > 0 {
			adopted.Announced = announced.From.Add(-t.chain.Current().Stewards.Delay)
		}
		t.adoptRevision(next, adopted)
	}
	return outcomeOf(p.Hash(), t.events), nil
}

// addAnnounced stores a revision that has begun to wait for its delay. If the stewards were collecting signatures for
// this revision, their proposal is now complete and is closed.
func (s *State) addAnnounced(e *event.PolicyAnnounced) {
	s.announced = &Announced{Revision: e.Revision, Index: e.Index, From: e.From, Proof: e.Proof, Stewards: e.Stewards}
	if p, waits := s.Proposal(e.At); waits && s.stewardsAnnounced(p.Hash) {
		s.setProposalProof(nil)
	}
}

// stewardsAnnounced reports whether the revision with this hash has the stewards' signatures and waits for its delay.
func (s *State) stewardsAnnounced(revision statement.Hash) bool {
	return s.announced != nil && len(s.announced.Stewards) > 0 && s.announced.Proof.Hash() == revision
}

// stoppedBy checks whether the chain's newest revision, p, cancels a revision that was waiting for its delay. If so, it
// returns the steward who signed p. Otherwise it returns "".
func stoppedBy(next policy.Chain, p statement.Proof) statement.Person {
	if next.Current().Stops == "" {
		return ""
	}
	signers, _ := statement.OpenPayload(statement.KindPolicy, p) // the signatures were already verified
	// Signers are normally looked up in the previous revision. The new revision works just as well here, because a
	// cancelling revision has the same stewards.
	signed, _ := next.Current().Signatures(next.Current(), signers)
	return signed.Stewards[0]
}

// announcedIsDue reports whether the delayed policy revision should be adopted now. The delay must be over, and the
// revision must leave the cluster with at least one voting broker.
func (s *State) announcedIsDue(now statement.Time) bool {
	if s.announced == nil || now < s.announced.From {
		return false
	}
	next, err := s.chain.Adopt(s.announced.Proof)
	return err == nil && s.checkVoterListed(next) == nil
}

// announcedIn returns the *policy.Announced in err, or nil. That error means that a revision is valid but must wait for
// its delay.
func announcedIn(err error) *policy.Announced {
	if announced, ok := errors.AsType[*policy.Announced](err); ok {
		return announced
	}
	return nil
}
