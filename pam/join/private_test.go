package join

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (s *site) makePolicyPrivate() {
	revision := s.SignPolicy(s.NextPolicy(func(doc *policy.Document) { doc.V = 9 }), "dave")
	_, err := s.operator().Submit(s.t.Context(), revision)
	s.must(err)
	s.AdoptPolicy(revision)
}

func TestOnlyTheRightJoinCodeReadsAPrivatePolicy(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.makePolicyPrivate()
	m := newMachine(t)
	line := s.add("db1")
	otherPin := line
	otherPin.Pin = statement.HashOf([]byte("another policy"))
	m.wantRefused(otherPin, broker.Denied, "did not send the policy that this join code names")
	s.must(m.join(t.Context(), line))
}

func TestPoolJoinCodeStillWorksAfterPolicyBecamePrivate(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	line := s.poolJoinCode()
	s.makePolicyPrivate()
	m := newMachine(t)
	m.joinPool(s, line, "one")
	held, err := m.AgentDir.LoadEnrolment()
	s.must(err)
	if held.TokenBody.Policy != s.Chain.Ref() {
		t.Errorf("the machine enrolled with revision %d", held.TokenBody.Policy.Revision)
	}
}
