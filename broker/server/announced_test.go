package server

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TestCustodiansPendingRevisionIsAnnouncedToHostsAndUsers checks that hosts with an open stream, hosts that connect
// later and people all get the announced policy, and that it is never among the revisions in force.
func TestCustodiansPendingRevisionIsAnnouncedToHostsAndUsers(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	guards := s.deployment.Custodians(3600)
	s.revise(func(doc *policy.Document) {
		doc.V = 4
		doc.Breakglass = guards
	})
	early, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	s.frames(early, 2) // both revisions

	doc := s.deployment.Chain.Next(*s.deployment.Chain.Current(), s.deployment.Chain.Current().Expires)
	doc.Stewards.People = []statement.Person{"carol"}
	rescue := s.deployment.SignPolicy(doc, "c1", "c2")
	s.mustSubmit(rescue)
	if frame := s.frames(early, 1)[0]; frame.Announced == nil || frame.Announced.Hash() != rescue.Hash() ||
		frame.Policy != nil {
		t.Errorf("the host with an open stream got %+v", frame)
	}
	late, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	if frames := s.frames(late, 3); frames[2].Announced == nil || frames[2].Announced.Hash() != rescue.Hash() {
		t.Errorf("the host that came later got %+v", frames[2])
	}
	shown, err := s.clientOf("").Policies(t.Context(), 0)
	s.must(err)
	if len(shown.Policies) != 2 || shown.Announced == nil || shown.Announced.Hash() != rescue.Hash() {
		t.Errorf("people are shown %d revisions, and %v", len(shown.Policies), shown.Announced != nil)
	}

	s.revise(func(*policy.Document) {}) // dave, whom the custodians would replace, signs: the announcement ends
	if frame := s.frames(early, 1)[0]; frame.Policy == nil || frame.Policy.Hash() != s.deployment.Chain.Ref().Hash {
		t.Errorf("the host then got %+v", frame)
	}
	if shown, err = s.clientOf("").Policies(t.Context(), 2); err != nil || len(shown.Policies) != 1 ||
		shown.Announced != nil {
		t.Errorf("people are shown %+v, %v", shown, err)
	}
}
