package fsm

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Announced is a policy revision that is waiting for its delay to pass. It takes effect at From, unless a revision that
// needs no delay is adopted first. A second delayed revision cannot replace it, because the two could then keep each
// other from ever taking effect.
type Announced struct {
	Revision uint64          `json:"revision"`
	Index    uint64          `json:"index"` // index of the PolicyAnnounced event
	From     statement.Time  `json:"from"`
	Proof    statement.Proof `json:"proof"`

	Stewards []statement.Person `json:"stewards,omitempty"` // who signed the revision; empty if custodians did
}

// Announced returns the announced revision, if there is one.
func (s *State) Announced() (Announced, bool) {
	if s.announced == nil {
		return Announced{}, false
	}
	return *s.announced, true
}

// announce handles a policy revision that must wait for a delay. The first submission logs PolicyAnnounced. If the
// revision is submitted again after the delay, it is adopted.
//
// A Tick adopts a due revision by submitting it again in this way. An auditor can therefore replay the adoption from
// the PolicyAdopted event alone, without knowing about the Tick.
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

// addAnnounced applies a PolicyAnnounced event. If the revision is the stewards' pending proposal, it closes the
// proposal.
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

// stoppedBy returns the steward who cancelled a delayed revision by signing the newest revision. It returns "" if the
// newest revision cancels nothing.
func stoppedBy(next policy.Chain, p statement.Proof) statement.Person {
	if next.Current().Stops == "" {
		return ""
	}
	signers, _ := statement.OpenPayload(statement.KindPolicy, p) // the signatures were already verified
	// Look up the signer among the new revision's own stewards. A cancelling revision does not change who the stewards
	// are.
	signed, _ := next.Current().Signatures(next.Current(), signers)
	return signed.Stewards[0]
}

// announcedIsDue reports whether the announced revision should be adopted now. Its delay must be over, and at least one
// broker that it lists must be a voter.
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
	var announced *policy.Announced
	if errors.As(err, &announced) {
		return announced
	}
	return nil
}
