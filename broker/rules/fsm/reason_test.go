package fsm

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
)

// testdata/rules4_texts has what release 0.1.0 wrote. Whoever changes a text or a hint of today adds the old one to
// rules4Wordings. Rules 4 write a code that 0.1.0 did not have by its name, as 0.2.0 does.
func TestOldRulesKeepRefusalTextsOfTheFirstRelease(t *testing.T) {
	codes, err := os.ReadFile("../../protocol/refusal/testdata/codes")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/rules4_texts")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	rules4 := &transition{rules: 4}
	for line := range strings.Lines(string(codes)) {
		code, _, _ := strings.Cut(line, ":")
		refusal := &broker.Error{Reason: broker.Reason{Code: broker.Code(code)}} // without arguments, their names stay
		if text, hint := rules4.reasonFor(refusal).Text, *rules4.hintFor(refusal); text != code || hint != "" {
			fmt.Fprintf(&got, "%s\n\t%s\n\t%s\n", code, text, hint)
		}
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Error(diff)
	}
}

func TestLegacyRefusalTextsAllDifferFromCurrentOnes(t *testing.T) {
	for code, frozen := range rules4Wordings {
		today := broker.Reason{Code: code}.WordedBy(4, nil)
		if (frozen.Text != "" && frozen.Text == today.Text) || (frozen.Hint != "" && frozen.Hint == today.Hint) {
			t.Errorf("%s: %q is today's wording", code, frozen)
		}
	}
}

func TestRefusalsAreLoggedAsErrorCodesExceptUnderOldRules(t *testing.T) {
	refusal := broker.Refuse(broker.Denied, "approvals-missing-ignored", 1,
		broker.Refuse(broker.Denied, "decision-not-approver", "eve", "root", errors.New("a free text")))
	for rules, want := range map[int]string{
		4: `"1 more approvals needed; one does not count: eve is no approver of root: a free text"`,
		5: `{"code":"approvals-missing-ignored","args":["1"],"cause":{"code":"decision-not-approver","args":["eve","root"]}}`,
	} {
		under := &transition{rules: rules}
		got, err := json.Marshal(under.reasonFor(refusal))
		if err != nil || string(got) != want || (under.hintFor(refusal) != nil) != (rules == 4) {
			t.Errorf("rules %d record %s (%v), want %s, and a hint only under rules 4", rules, got, err, want)
		}
	}
}
