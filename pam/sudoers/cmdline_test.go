package sudoers

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

func TestSudoCommandLineExcludesOnlyTheRulesThatItCannotMatch(t *testing.T) {
	rules := []policy.SudoRule{{As: "root", Commands: []policy.Command{"/bin/a x y", "/bin/b"}},
		{As: "postgres", Commands: []policy.Command{policy.All}}}
	for typed, want := range map[string]string{
		"sudo|a|x|y":                         "[/bin/a x y]",
		"/usr/bin/sudo|-n|--|./a|x y":        "[/bin/a x y]",
		"sudo|a|x":                           "[]",
		"sudo|-H|-p|-u|b":                    "[/bin/b]",
		"sudo|b|-u|postgres":                 "[]",
		"sudo|-iu|Postgres":                  "[ALL]",
		"sudo|-s|c":                          "[/bin/a x y /bin/b]",
		"sudo|A=1|-u|postgres|b":             "unknown",
		"sudo|--user=postgres|b":             "unknown",
		"sudo|-upostgres|b":                  "unknown",
		"sudo|-u":                            "unknown",
		"sudo|-p":                            "unknown",
		"sudo|-|b":                           "unknown",
		"sudo|-s|-n|c":                       "[/bin/a x y /bin/b]",
		"sudo|-n":                            "[/bin/a x y /bin/b]",
		"sudo|-u|postgres|c|x":               "[ALL]",
		"sudo|c|x|y":                         "[]",
		`sudo|b|""`:                          "[/bin/b]",
		"sudo|" + strings.Repeat("c", 4090):  "unknown",
		"sudoedit|b":                         "unknown",
		"sudo" + strings.Repeat("|-n", 1400): "unknown",
	} {
		got := "unknown"
		if run, known := ParseCmdline(strings.ReplaceAll(typed+"|", "|", "\x00")); known {
			got = fmt.Sprint(run.MayMatch(rules))
		}
		if got != want {
			t.Errorf("%.40s: %s, want %s", typed, got, want)
		}
	}
}
