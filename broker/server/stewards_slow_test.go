//go:build slow

package server

import (
	"testing"
)

// The chain of a large deployment soon fits into no answer. Brokers send it in parts, to clients and to each other.
func TestLongHistoryOfLargePoliciesIsSentInParts(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t, nil, nil)
	away := s.joinAs("alice")
	steward := s.joinAs("dave")
	for range 3 {
		s.revise(withUsers(s, 7000))
	}
	first, err := s.clientOf("").Policies(t.Context(), 0)
	s.must(err)
	if len(first.Policies) != 3 {
		t.Errorf("the first answer has %d of 4 revisions", len(first.Policies))
	}
	s.must(away.Update(t.Context()))
	if away.Chain().Ref() != s.deployment.Chain.Ref() {
		t.Errorf("a client that was away follows revision %d", away.Policy().Revision)
	}
	if _, filed, err := steward.PublishPolicy(t.Context(), s.deployment.Chain.Proofs()); filed != 0 || err != nil {
		t.Errorf("publishing it again files %d: %v", filed, err)
	}
}
