package policyfile

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

func TestAdminsMFASettingIsParsedWrittenAndShownInPolicyDiff(t *testing.T) {
	example := string(content(t, "../../packaging/examples/policy.yaml"))
	read := func(word string) policy.Document {
		t.Helper()
		text := strings.NewReplacer("\n  second_factor: security-key", "\n  second_factor: "+word,
			"operator_second_factor: security-key", "operator_second_factor: "+word, "  delay: 24h", "").Replace(example)
		doc, err := Read("policy.yaml", []byte(text))
		if err == nil {
			doc, err = Read("policy.yaml", []byte(Write(&doc)))
		}
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}
	for change, want := range map[[2]string]string{
		{"none", "security-key"}:               "must sign with a security key and its PIN",
		{"security-key-touch", "security-key"}: "must sign with a security key and its PIN, was a security key",
		{"security-key", "security-key-touch"}: "can sign with a security key, and no longer need its PIN",
		{"security-key-touch", "none"}:         "can sign with any of their keys, and no longer need a security key",
	} {
		before := read(change[0])
		after := read(change[1])
		if got := Difference(&before, &after); !slices.Equal(got, []string{"stewards " + want, "operators " + want}) {
			t.Errorf("%v: got %q", change, got)
		}
	}
	doc := read("none")
	doc.Roles = nil
	if doc.MinVersion() >= 6 { // the example's admin roles need it
		t.Error("none needs version 6")
	}
	_, err := Read("policy.yaml", []byte(strings.Replace(example, "operator_second_factor: security-key", "operator_second_factor: totp", 1)))
	if err == nil || !strings.Contains(err.Error(), "must be none, security-key or security-key-touch") {
		t.Errorf("totp: %v", err)
	}
}
