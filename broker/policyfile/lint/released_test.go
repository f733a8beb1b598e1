package lint_test

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
)

import _ "pim-ssh/broker/client" // connects the deprecated methods

func TestClientConnectsTheDeprecatedMethods(t *testing.T) {
	doc := &policy.Document{Stewards: policy.Stewards{Threshold: 1}}
	if got := doc.Warnings(0); len(got) != 1 || got.Error() != lint.Warnings(doc, 0).Error() {
		t.Errorf("Warnings: %v", got)
	}
	if got := doc.Alert(policy.Denials); got != (policy.AlertSetting{Severity: policy.Warning, Threshold: 3}) {
		t.Errorf("Alert: %+v", got)
	}
}
