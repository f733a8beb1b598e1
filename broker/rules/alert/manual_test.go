package alert

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
)

func TestManualListsEveryAlertRuleWithItsDefaults(t *testing.T) {
	manual, err := os.ReadFile("../../../packaging/doc/reference/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, rule := range policy.AlertRules() {
		usual := new(policy.Document).Alert(rule)
		want = append(want, fmt.Sprintf("### %s\n\nDefault: severity `%s`, threshold `%s`.", rule, usual.Severity,
			rule.ThresholdText(usual.Threshold)))
	}
	got := regexp.MustCompile(`### .*\n\n[^.]*\.`).FindAllString(string(manual), -1)
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("alerts.md (-code +manual):\n%s", diff)
	}
}
