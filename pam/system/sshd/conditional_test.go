package sshd

import (
	"strings"
	"testing"
)

// A block that tests an address counts, unless it names users or groups.
func FuzzConditional(f *testing.F) {
	f.Add(`Host "a b",!c LocalPort=22`)
	f.Add(`Group "domain users`)
	f.Fuzz(func(t *testing.T, match string) {
		all := Config{{Keyword: "forcecommand", Outer: "Address 10.0.0.0/8\n", Match: match}}
		names := strings.ToLower(match)
		if len(all.Conditional("root", []string{"root"})) == 0 && !strings.Contains(names, "user") && !strings.Contains(names, "group") {
			t.Errorf("Match %s does not count", match)
		}
	})
}
