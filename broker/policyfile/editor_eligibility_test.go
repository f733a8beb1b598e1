package policyfile

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestRemoveEligibilityChangesOnlyThatRole(t *testing.T) {
	doc := &policy.Document{Groups: map[policy.GroupName][]statement.Person{"team": {"a", "b", "c"}},
		People: map[statement.Person]policy.PersonEntry{"a": {}, "b": {}, "c": {}}}
	const alone, shared = "groups: {team: [a, b, c]}\nroles:\n", "  other: {eligible: [team]}\n"
	for before, want := range map[string]string{
		alone + "  r: {eligible: [team]} # x\n": "groups: {team: [a, c]}\nroles:\n  r: {eligible: [team]} # x\n",

		alone + shared + "  r: {eligible: [c, team, b]}\n": alone + shared + "  r: {eligible: [c, a]}\n",

		alone + "  r:\n    active: [{who: b}]\n    eligible: [a]\n": alone + "  r:\n    eligible: [a]\n",
		alone + shared + "  r:\n    eligible:\n      - who: team\n        until: x\n": alone + shared +
			"  r:\n    eligible:\n      - who: a\n        until: x\n      - who: c\n        until: x\n",
	} {
		e := NewEditor("policy.yaml", []byte(before))
		replaced := e.RemoveEligibility(doc, "r", []statement.Person{"b"})
		if strings.Contains(before, shared) != slices.Equal(replaced, []policy.GroupName{"team"}) {
			t.Errorf("the groups %v were replaced by names in\n%s", replaced, before)
		}
		if got, err := e.Text(); err != nil || string(got) != want {
			t.Errorf("%v\n%s\nwant\n%s", err, got, want)
		}
	}
}
