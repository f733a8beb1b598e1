package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestEveryCommandHasCompleteHelpWithinLineWidth(t *testing.T) {
	overview := runProgram(t, 0, "help")
	all := overview
	for _, c := range commandLine().Commands {
		if c.Hidden {
			continue
		}
		help := runProgram(t, 0, "help", c.Name)
		all += help
		if c.Long == "" || len(c.Short) > 70 || !strings.Contains(c.Example, "pim-brokerd "+c.Name) ||
			!strings.Contains(overview, c.Short) {
			t.Errorf("%s requires a description, a summary of at most 70 characters and an example:\n%s", c.Name, help)
		}
		forms := strings.Join(c.Usage, " ")
		for _, flag := range regexp.MustCompile(`(?m)^  (--[a-z-]+(?: [A-Z:]+)?)`).FindAllStringSubmatch(help, -1) {
			if !strings.Contains(forms, flag[1]) {
				t.Errorf("the usage of %s lacks %s", c.Name, flag[1])
			}
		}
		for _, flag := range regexp.MustCompile(`--[a-z-]+`).FindAllString(forms+c.Example, -1) {
			if !strings.Contains(help, "\n  "+flag+" ") {
				t.Errorf("the help of %s does not describe %s", c.Name, flag)
			}
		}
	}
	for line := range strings.SplitSeq(all, "\n") {
		if utf8.RuneCountInString(line) > 100 {
			t.Errorf("this line is too long: %s", line)
		}
	}
}

func TestVersionFlagWorksAndTyposGetSuggestions(t *testing.T) {
	for typed, want := range map[string]struct {
		exit int
		says string
	}{
		"--version":       {0, "pim-brokerd dev unknown go"},
		"boostrap":        {2, "did you mean bootstrap?"},
		"serve":           {2, "did you mean run?"},
		"init --adress x": {2, "did you mean --address?"},
	} {
		if said := runProgram(t, want.exit, strings.Fields(typed)...); !strings.Contains(said, want.says) {
			t.Errorf("%s: got %q, want %q", typed, said, want.says)
		}
	}
}
