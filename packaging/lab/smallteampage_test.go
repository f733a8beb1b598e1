//go:build lab && (medium || slow)

package lab

import (
	"regexp"
	"strings"
	"testing"
)

func TestSmallTeamGuideUsesFewCommandsAndGlossaryTerms(t *testing.T) {
	parallel(t)
	name := regexp.MustCompile(`^(pim-ssh (policy|user|host|audit|alerts) [a-z]+|pim-\w+ [a-z-]+|\S+)`)
	commands := map[string]bool{}
	for _, section := range readGuide(t, smallTeam).sections[:7] {
		for _, c := range section.commands {
			commands[name.FindString(c.line)] = true
		}
	}
	delete(commands, "useradd") // readers know it
	_, glossary, _ := strings.Cut(string(read(t, "../doc/concepts.md")), "## Glossary")
	page := strings.ToLower(string(read(t, "../doc/"+smallTeam)))
	var terms []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([a-zM][^|,]+?)[ ,]+(\||observe)`).FindAllStringSubmatch(glossary, -1) {
		if strings.Contains(page, strings.ToLower(row[1])) {
			terms = append(terms, row[1])
		}
	}
	t.Logf("%d commands: %v; %d terms: %v", len(commands), commands, len(terms), terms)
	if len(commands) > 13 || len(terms) > 15 || len(terms) == 0 {
		t.Error("want at most 13 commands, and 1 to 15 terms")
	}
}
