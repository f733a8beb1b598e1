//go:build lab

package lab

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The guides in packaging/doc print their commands in indented blocks:
//
//	dave$  pim-ssh policy renew    # a comment; "refused" means that the command must fail
//	       a part of what it prints, where … stands for anything on that line
//
// TestGuides and TestRunbooks type every one of them.
var guides = []string{"deploy/production.md", "use/request-access.md", "use/approve.md", "audit/audit-log.md", "operate/runbooks.md"}

// guide is one page.
type guide struct {
	sections []guideSection
	policy   string   // its block of YAML
	named    []string // the commands that its sentences name
}

// guideSection is what stands under one heading.
type guideSection struct {
	heading  string
	commands []guideCommand
}

// guideCommand is one printed command.
type guideCommand struct {
	prompt  string // "dave$", "erin@db1$" or "b1#"
	line    string
	refused bool
	shows   []string
}

var (
	promptedLine = regexp.MustCompile(`^    ([a-z0-9@]+[#$]) +(.+?)(?:  +# (.*))?$`)
	yamlBlock    = regexp.MustCompile("(?s)```yaml\n(.*?)```\n")
	namedCommand = regexp.MustCompile("`((?:pim-ssh|pim-brokerd|pim-hostd|ssh|ssh-add|ssh-keygen|systemctl|journalctl|apt) [^`]+)`")
)

// readGuide reads a page. It refuses code that is neither a command nor its output, because no test would run it.
func readGuide(t *testing.T, name string) guide {
	t.Helper()
	text := string(read(t, filepath.Join(top, "packaging/doc", name)))
	g := guide{sections: []guideSection{{heading: "introduction"}}}
	if m := yamlBlock.FindStringSubmatch(text); m != nil {
		g.policy, text = m[1], strings.Replace(text, m[0], "", 1)
	}
	for _, m := range namedCommand.FindAllStringSubmatch(strings.ReplaceAll(text, "\n", " "), -1) {
		g.named = append(g.named, m[1])
	}
	for line := range strings.SplitSeq(text, "\n") {
		s := &g.sections[len(g.sections)-1]
		switch m := promptedLine.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "## "):
			g.sections = append(g.sections, guideSection{heading: line[3:]})
		case m != nil:
			s.commands = append(s.commands, guideCommand{prompt: m[1], line: m[2], refused: m[3] == "refused"})
		case strings.HasPrefix(line, "        ") && len(s.commands) > 0:
			last := &s.commands[len(s.commands)-1]
			last.shows = append(last.shows, line)
		case strings.HasPrefix(line, "    ") || strings.Contains(line, "```"):
			t.Fatalf("%s: no test runs this line: %s", name, line)
		}
	}
	return g
}

// A sentence may name a command only if some guide has it typed.
func TestGuidesNameOnlyCommandsThatAreRun(t *testing.T) {
	t.Parallel()
	var typed []string
	for _, name := range guides {
		for _, s := range readGuide(t, name).sections {
			for _, c := range s.commands {
				typed = append(typed, c.line+" ")
			}
		}
	}
	for _, name := range guides {
		for _, named := range readGuide(t, name).named {
			if !slices.ContainsFunc(typed, func(line string) bool { return strings.HasPrefix(line, named+" ") }) {
				t.Errorf("%s names a command that no test runs: %s", name, named)
			}
		}
	}
}
