package fsm

import (
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Announced is the next policy revision, signed by custodians in place of the stewards. It comes into force at From,
// unless the stewards sign another before. Only the first such revision is announced: if a second one could replace it,
// the two could keep each other from ever coming into force.
type Announced struct {
	Revision uint64          `json:"revision"`
	Index    uint64          `json:"index"` // of its PolicyAnnounced
	From     statement.Time  `json:"from"`
	Proof    statement.Proof `json:"proof"`
}

// Announced returns the announced revision, if there is one.
func (s *State) Announced() (Announced, bool) {
	if s.announced == nil {
		return Announced{}, false
	}
	return *s.announced, true
}

// announce decides a revision that custodians signed in place of the stewards. The first time, the revision is
// announced. The same revision again, after its delay, is adopted. A Tick asks for the same, so the record can be
// decided again from the events alone.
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
		t.addEvent(&event.PolicyAnnounced{Revision: early.Revision, From: t.now.Add(early.Delay), Proof: p})
	case announced.Proof.Hash() != p.Hash():
		return Outcome{}, broker.Refuse(broker.Conflict, "policy-announced", announced.Revision, announced.From)
	case t.now < announced.From:
		return Outcome{Index: announced.Index}, nil
	default:
		t.adoptRevision(next, &event.PolicyAdopted{Revision: early.Revision, Proof: announced.Proof})
	}
	return outcomeOf(p.Hash(), t.events), nil
}

// announcedIsDue reports whether time alone puts the announced revision in force by now. A revision that lists no
// broker with a vote waits until it does.
func (s *State) announcedIsDue(now statement.Time) bool {
	if s.announced == nil || now < s.announced.From {
		return false
	}
	next, err := s.chain.Adopt(s.announced.Proof)
	return err == nil && s.checkVoterListed(next) == nil
}

// announcedIn returns the policy that only its delay keeps from being in force, if err says so.
func announcedIn(err error) *policy.Announced {
	var announced *policy.Announced
	if errors.As(err, &announced) {
		return announced
	}
	return nil
}
