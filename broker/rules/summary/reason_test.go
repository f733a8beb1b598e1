package summary

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
)

func TestRefusalSaysThatAPolicyChangeRemovedTheUsersKey(t *testing.T) {
	for name, why := range map[string]broker.Reason{
		"as rules 4 stored it": {Text: "the request statement names alice but key SHA256:abc is not theirs"},
		"with a code":          {Code: "key-foreign", Args: []string{"request", "alice", "SHA256:abc"}},
	} {
		if got, want := EndReason(why), "a policy change removed alice or their key SHA256:abc"; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestGrantEndedByRevisionShowsPolicyChangeAsReason(t *testing.T) {
	for want, why := range map[string]broker.Reason{
		"the policy changed: approvals still needed: 1": {Code: "approvals-missing", Args: []string{"1"}},
		"the policy changed: 2 more approvals needed":   {Text: "2 more approvals needed"}, // rules 4
		"the policy changed: alice":                     {Code: "not-eligible", Args: []string{"alice", "root"}},
		"a policy change removed alice":                 {Code: "key-foreign", Args: []string{"request", "alice", "SHA256:abc"}},
		"role root ends a grant":                        {Code: "alert-ends-grant", Args: []string{"root", "residue"}},
	} {
		if got := Reason(&event.GrantRevoked{Why: why}); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	byBlock := &event.GrantRevoked{Person: "dave", Why: broker.Reason{Code: "approvals-missing", Args: []string{"1"}}}
	if got := Reason(byBlock); strings.Contains(got, "policy") {
		t.Errorf("a grant that a block ended: %q", got)
	}
}
