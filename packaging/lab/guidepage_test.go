//go:build lab

package lab

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// guides are the pages in packaging/doc whose commands TestQuickstartWorksAsWritten,
// TestDeployUseAndAuditGuidesWorkAsWritten and TestOperatorRunbooksWorkAsWritten type. The pages show commands in this
// form:
//
//	```sh
//	# as dave
//	pim-ssh policy renew
//	# on db1, as erin
//	sudo id  # refused
//	```
//
//	```text
//	a part of what the last command prints, where … stands for anything on that line
//	```
//
// A command that is marked "refused" must exit with 1. A command must exit with anything but 0 if the guide shows an
// error as its output, or if a comment says when it fails, as in "# fails until carol approves".
var guides = []string{
	"quickstart.md", "use/request-access.md", "use/approve.md", "use/troubleshooting.md",
	"deploy/production.md", "deploy/break-glass.md", "deploy/bastion.md", "deploy/protect-admins.md",
	"operate/runbooks.md", "operate/backup.md", "operate/troubleshooting.md", "audit/audit-log.md", manualSetup,
	"operate/start-afresh.md", smallTeam, scriptsGuide,
}

const smallTeam = "deploy/small-team.md"

const scriptsGuide = "integrate/scripts.md"

// manualSetup is a test fixture and not a page of the manual. It has the commands that set up earlier releases.
const manualSetup = "../lab/testdata/manual-setup.md"

// guide is a parsed page of the manual.
type guide struct {
	sections []guideSection
	policy   string   // the page's YAML block
	named    []string // the commands that the prose mentions in backquotes
}

// section returns the section with the given heading, and stops the test if there is none.
func (g guide) section(t *testing.T, heading string) guideSection {
	t.Helper()
	at := slices.IndexFunc(g.sections, func(s guideSection) bool { return s.heading == heading })
	if at < 0 {
		t.Fatalf("the guide has no section %q", heading)
	}
	return g.sections[at]
}

// guideSection has the commands under one second-level heading.
type guideSection struct {
	heading  string
	commands []guideCommand
}

// guideCommand is one command in a guide's shell block.
type guideCommand struct {
	prompt  string // "dave$", "erin@db1$" or "b1#"; the comment itself if it names no user or machine
	line    string
	setup   string // the cd and export commands that precede it; guideReader.follow sets this
	refused bool
	fails   bool
	shows   []string
}

var (
	fencedBlock  = regexp.MustCompile("(?ms)^```([a-z]*)\n(.*?)^```$")
	whoTypes     = regexp.MustCompile(`^# (?:on ([a-z0-9]+), )?as ([a-z]+)$`)
	markedLine   = regexp.MustCompile(`^(.+?)  +# (refused|fails .+)$`)
	shownError   = regexp.MustCompile(`(?m)^(pim-ssh: | *try: |Permission denied|the cluster is unavailable)`)
	namedCommand = regexp.MustCompile("`((?:pim-ssh|pim-brokerd|pim-hostd|ssh|ssh-add|ssh-keygen|systemctl|journalctl|apt) [^`]+)`")
)

// groupPrompts gives the prompt for each comment in a guide that names a group of users or machines. manyPrompts lists
// each group's members.
var groupPrompts = map[string]string{
	"# on each broker, as root":      "brokers#",
	"# on each workstation, as root": "desk#",
	"# on the VM":                    "dave@db1$",
	"# as each user":                 "everybody$",
	"# as a custodian":               "offline$",
}

// readGuide parses a page of the manual. It stops the test if the page has a code block that no test would run.
func readGuide(t *testing.T, name string) guide {
	t.Helper()
	g, err := parseGuide(string(read(t, filepath.Join(top, "packaging/doc", name))))
	if err != nil {
		t.Fatalf("cannot parse the guide %s: %v", name, err)
	}
	return g
}

func parseGuide(text string) (guide, error) {
	g := guide{sections: []guideSection{{heading: "introduction"}}}
	end := 0
	previous := ""
	for _, at := range fencedBlock.FindAllStringSubmatchIndex(text, -1) {
		prose := text[end:at[0]]
		language := text[at[2]:at[3]]
		body := text[at[4]:at[5]]
		if err := g.addProse(prose); err != nil {
			return g, err
		}
		s := &g.sections[len(g.sections)-1]
		switch {
		case language == "sh":
			commands, err := parseCommands(body)
			if err != nil {
				return g, err
			}
			s.commands = append(s.commands, commands...)
		case language == "text" && previous == "sh" && strings.TrimSpace(prose) == "":
			last := &s.commands[len(s.commands)-1]
			last.shows = strings.Split(strings.TrimSpace(body), "\n")
			last.fails = last.fails || shownError.MatchString(body)
		case language == "yaml" && g.policy == "":
			g.policy = body
		default:
			return g, fmt.Errorf("no test checks this block:\n%s", body)
		}
		end = at[1]
		previous = language
	}
	err := g.addProse(text[end:])
	return g, err
}

// addProse collects the headings and the quoted commands from the text between two code blocks.
func (g *guide) addProse(prose string) error {
	for _, m := range namedCommand.FindAllStringSubmatch(strings.ReplaceAll(prose, "\n", " "), -1) {
		g.named = append(g.named, m[1])
	}
	for line := range strings.SplitSeq(prose, "\n") {
		if heading, found := strings.CutPrefix(line, "## "); found {
			g.sections = append(g.sections, guideSection{heading: heading})
		}
		if strings.HasPrefix(line, "    ") || strings.Contains(line, "```") {
			return fmt.Errorf("no test runs this line: %s", line)
		}
	}
	return nil
}

// parseCommands parses a shell block into commands. A line that ends in a backslash continues on the next.
func parseCommands(block string) ([]guideCommand, error) {
	var commands []guideCommand
	prompt := ""
	for line := range strings.SplitSeq(block, "\n") {
		switch last := len(commands) - 1; {
		case last >= 0 && strings.HasSuffix(commands[last].line, `\`):
			commands[last].line += "\n" + line
		case strings.HasPrefix(line, "# as ") || strings.HasPrefix(line, "# on "):
			prompt = promptOf(line)
		case line == "" || strings.HasPrefix(line, "# "):
		case prompt == "":
			return nil, fmt.Errorf("no comment says who types this line: %s", line)
		default:
			commands = append(commands, newGuideCommand(prompt, line))
		}
	}
	if commands == nil {
		return nil, fmt.Errorf("this block has no command:\n%s", block)
	}
	return commands, nil
}

func newGuideCommand(prompt, line string) guideCommand {
	if m := markedLine.FindStringSubmatch(line); m != nil {
		return guideCommand{prompt: prompt, line: m[1], refused: m[2] == "refused", fails: m[2] != "refused"}
	}
	return guideCommand{prompt: prompt, line: line}
}

// promptOf converts a comment such as "# on db1, as erin" to a prompt such as "erin@db1$".
func promptOf(comment string) string {
	m := whoTypes.FindStringSubmatch(comment)
	if m == nil {
		return cmp.Or(groupPrompts[comment], comment)
	}
	switch machine, user := m[1], m[2]; {
	case machine == "":
		return user + "$"
	case user == "root":
		return machine + "#"
	default:
		return user + "@" + machine + "$"
	}
}

func TestGuideParserRejectsCodeBlocksItCannotRun(t *testing.T) {
	parallel(t)
	const command = "```sh\n# as dave\npim-ssh status\n```\n\n"
	for name, page := range map[string]string{
		"an indented block":           "    pim-ssh status\n",
		"a block in a list":           "1. Run:\n\n   ```sh\n   pim-ssh status\n   ```\n",
		"another language":            "```bash\n# as dave\npim-ssh status\n```\n",
		"a command that nobody types": "```sh\npim-ssh status\n```\n",
		"a block without a command":   "```sh\n# as dave\n```\n",
		"a block without an end":      "```sh\n# as dave\npim-ssh status\n",
		"output away from a command":  command + "Then:\n\n```text\nactive\n```\n",
		"a second block of YAML":      "```yaml\na: 1\n```\n\n```yaml\nb: 1\n```\n",
	} {
		if _, err := parseGuide(page); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestGuideParserRecognisesCommandsExpectedToFail(t *testing.T) {
	parallel(t)
	for rest, fails := range map[string]bool{
		"\n```\n\n```text\nactive":                      false,
		"\n```\n\n```text\npim-ssh: no broker answered": true,
		"  # fails until carol approves":                true,
	} {
		g, err := parseGuide("```sh\n# as dave\npim-ssh status" + rest + "\n```\n")
		if err != nil {
			t.Fatal(err)
		}
		if got := g.sections[0].commands[0]; got.fails != fails || got.line != "pim-ssh status" {
			t.Errorf("%q is read as %+v", rest, got)
		}
	}
}

// A sentence may name a command only if some guide has it typed.
func TestEveryCommandMentionedInGuidesIsRunInSomeGuide(t *testing.T) {
	parallel(t)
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
