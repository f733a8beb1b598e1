package fsm

import (
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

const (
	// proposalLife is how long a revision waits for signatures.
	proposalLife = 7 * statement.Day
	// maxProposals limits how many proposals a steward can make for the same revision number.
	maxProposals = 16
)

// Proposal is the next policy revision while it collects the stewards' signatures. Only one proposal is open at a time,
// so honest brokers never ask stewards to sign two revisions with the same number.
//
// The hash of a closed proposal stays in the state until the next revision is adopted. The signed proposal is in the
// audit log, so any reader of the log could otherwise reopen it by submitting it again.
type Proposal struct {
	Hash  statement.Hash   `json:"hash"`
	By    statement.Person `json:"by"`
	Index uint64           `json:"index"` // index of the RevisionProposed event
	At    statement.Time   `json:"at"`
	Until statement.Time   `json:"until"`
	Proof *statement.Proof `json:"proof,omitzero"` // the revision with its signatures so far; nil once the proposal is closed
}

// Proposal returns the revision that is waiting for signatures at the given time, if any.
func (s *State) Proposal(now statement.Time) (Proposal, bool) {
	if len(s.proposals) == 0 {
		return Proposal{}, false
	}
	last := s.proposals[len(s.proposals)-1]
	if last.Proof == nil || now >= last.Until {
		return Proposal{}, false
	}
	return last, true
}

// propose handles a revision with too few signatures. It opens a proposal, or adds the signatures to the open proposal
// for the same revision. Once there are enough signatures, it calls adoptPolicy.
//
// The argument "unsigned" is the error about the missing signatures. It is returned if the revision cannot become a
// proposal.
func (t *transition) propose(p statement.Proof, unsigned error) (Outcome, error) {
	next, err := policy.Parse(p.Payload)
	if err != nil || next.Revision == 1 || next.Revision != t.chain.Ref().Revision+1 {
		return Outcome{}, policyRefusal(unsigned)
	}

	waiting, waits := t.state.Proposal(t.now)
	joins := waits && waiting.Hash == p.Hash()
	if joins {
		p = waiting.Proof.Add(p.Signatures...)
	}

	p, stewards, err := t.countingSignatures(next, p)
	switch {
	case err != nil:
		return Outcome{}, err
	case len(stewards) == 0:
		return Outcome{}, policyRefusal(unsigned)
	case t.state.stewardsAnnounced(p.Hash()):
		return Outcome{Index: t.state.announced.Index}, nil
	case joins && len(p.Signatures) == len(waiting.Proof.Signatures):
		return Outcome{Index: waiting.Index}, nil
	case joins:
		if _, err := t.chain.Adopt(p); !errors.Is(err, policy.ErrUnsigned) {
			return t.adoptPolicy(Command{Proof: p})
		}
		t.addEvent(&event.RevisionSigned{Revision: next.Revision, Proof: p})
	case waits:
		return Outcome{}, broker.Refuse(broker.Conflict, "proposal-waits", next.Revision, waiting.By)
	case next.Expires <= t.now || slices.ContainsFunc(t.state.proposals, func(old Proposal) bool { return old.Hash == p.Hash() }):
		return Outcome{}, broker.Refuse(broker.Conflict, "proposal-ended", next.Revision)
	case t.state.proposalsBy(stewards[0]) >= maxProposals:
		return Outcome{}, broker.Refuse(broker.Conflict, "proposals-too-many", stewards[0], next.Revision)
	default:
		t.addEvent(&event.RevisionProposed{Revision: next.Revision, Person: stewards[0],
			Until: min(t.now.Add(proposalLife), next.Expires), Proof: p})
	}
	return outcomeOf(p.Hash(), t.events), nil
}

// countingSignatures removes redundant signatures from a revision, keeping one for each steward and custodian. A
// revision can carry only a limited number of signatures, so one signer with many keys could otherwise crowd out the
// others.
//
// It also returns the stewards in the order in which they signed. A signature by a blocked or unknown key is an error.
func (t *transition) countingSignatures(next *policy.Document, p statement.Proof) (statement.Proof, []statement.Person, error) {
	counting := statement.Proof{Payload: p.Payload}
	var stewards []statement.Person
	var custodians []policy.CustodianName
	for _, signature := range p.Signatures {
		signers, err := statement.OpenPayload(statement.KindPolicy, statement.Proof{Payload: p.Payload}.Add(signature))
		if err != nil {
			return statement.Proof{}, nil, policyRefusal(err)
		}
		one, err := t.chain.Current().Signatures(next, signers)
		if err != nil {
			return statement.Proof{}, nil, policyRefusal(err)
		}
		if err := t.state.CheckNotBlocked(signers[0].Key); err != nil {
			return statement.Proof{}, nil, err
		}

		switch {
		case len(one.Stewards) == 1 && !slices.Contains(stewards, one.Stewards[0]):
			stewards = append(stewards, one.Stewards[0])
			counting = counting.Add(signature)
		case len(one.Custodians) == 1 && !slices.Contains(custodians, one.Custodians[0]):
			custodians = append(custodians, one.Custodians[0])
			counting = counting.Add(signature)
		}
	}
	return counting, stewards, nil
}

func (s *State) proposalsBy(steward statement.Person) (n int) {
	for _, p := range s.proposals {
		if p.By == steward {
			n++
		}
	}
	return n
}

// declineProposal handles a steward's denial of the proposed revision. It returns false for any other decision.
func (t *transition) declineProposal(d statement.Decision, p statement.Proof) bool {
	waiting, waits := t.state.Proposal(t.now)
	if !waits || waiting.Hash != d.Request || d.Verdict != statement.Deny || !t.chain.Current().Steward(d.Person) {
		return false
	}
	t.addEvent(&event.RevisionDeclined{Revision: t.chain.Ref().Revision + 1, Person: d.Person,
		Withdrawn: d.Person == waiting.By, Proof: p})
	return true
}

func (s *State) addProposal(e *event.RevisionProposed) {
	s.setProposalProof(nil) // close the previous proposal, if it expired
	s.proposals = append(s.proposals,
		Proposal{Hash: e.Proof.Hash(), By: e.Person, Index: e.Index, At: e.At, Until: e.Until, Proof: &e.Proof})
}

// setProposalProof replaces the signatures of the newest proposal. Passing nil closes the proposal.
func (s *State) setProposalProof(p *statement.Proof) {
	if len(s.proposals) > 0 {
		s.proposals[len(s.proposals)-1].Proof = p
	}
}
