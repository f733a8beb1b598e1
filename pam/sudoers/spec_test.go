//go:build root

package sudoers

import (
	"testing"

	"pim-ssh/pam/system"
)

func TestSudoRulesAreClassifiedAsDenyAllPartialDenyOrExpiring(t *testing.T) {
	type facts struct{ deniesAll, denies, hasNotAfter bool }
	const end = "NOTAFTER=20300101000000Z "
	partly := facts{denies: true}
	rules := []struct {
		line string
		want facts
	}{
		{"ALL, !#0 ALL=(ALL:ALL) !ALL", facts{deniesAll: true, denies: true}},
		{"ALL, !#0, !%admin ALL=(ALL:ALL) !ALL", partly},
		{"alice, !#0 ALL=(ALL:ALL) !ALL", partly},
		{"ALL, !#1000 ALL=(ALL:ALL) !ALL", partly},
		{"ALL, #0 ALL=(ALL:ALL) !ALL", partly},
		{"ALL, !#0 ALL=(ALL:ALL) !ALL, (root) /bin/sh", partly},
		{"ALL, !#0 ALL=(ALL:ALL) !ALL, /bin/sh", partly},
		{"ALL, !#0 ALL=(ALL:ALL) !/bin/sh", partly},
		{"ALL, !#0 ALL=(ALL, !root:ALL) !ALL", partly},
		{"ALL, !#0 ALL=(postgres:ALL) !ALL", partly},
		{"ALL, !#0 ALL=(ALL:ALL) ALL", facts{}},
		{"alice ALL=(root) " + end + "NOPASSWD: /bin/a", facts{hasNotAfter: true}},
		{"alice ALL=(root) NOPASSWD: /bin/a, (postgres) " + end + "/bin/b", facts{}},
	}
	var text []byte
	for _, rule := range rules {
		text = append(text, rule.line+"\n"...)
	}
	out, err := system.Run(t.Context(), text, tools.Cvtsudoers, "-c", "/dev/null", "-f", "json", "-")
	if err != nil {
		t.Fatal(err)
	}
	file, err := Parse(out)
	if err != nil || len(file.Specs) != len(rules) {
		t.Fatalf("%d rules, %v", len(file.Specs), err)
	}
	for i, s := range file.Specs {
		if got := (facts{s.DeniesAll(), s.Denies(), s.HasNotAfter()}); got != rules[i].want {
			t.Errorf("%s: %+v", rules[i].line, got)
		}
	}
	if got := file.Specs[1].UserNames(); got != "ALL,0,admin" {
		t.Errorf("users: %s", got)
	}
}
