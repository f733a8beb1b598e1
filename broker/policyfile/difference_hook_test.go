package policyfile

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAlertAboutChangedWebhookURLHidesItsToken(t *testing.T) {
	withHook := func(url string) *policy.Document {
		return &policy.Document{Roles: map[statement.RoleName]policy.Role{"db": {Hook: &policy.Hook{URL: url}}}}
	}
	old := withHook("https://hook.test/sesame1")
	next := withHook("https://hook.test?token=sesame2")
	for _, byDanger := range []bool{false, true} {
		for _, before := range []*policy.Document{{}, old} {
			alert := strings.Join(DifferenceForAlert(before, next, byDanger), "\n")
			if strings.Contains(alert, "sesame") || !strings.Contains(alert, "calls the hook https://hook.test/…") {
				t.Errorf("the alert says: %s", alert)
			}
		}
	}
	if shown := strings.Join(Difference(old, next), "\n"); !strings.Contains(shown, "sesame2") {
		t.Errorf("a steward is shown: %s", shown)
	}
}
