package alert_test

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
)

func TestEveryAlertRuleHasATitle(t *testing.T) {
	for _, rule := range policy.AlertRules() {
		if alert.Title(rule) == string(rule) {
			t.Errorf("%s has no title", rule)
		}
	}
}
