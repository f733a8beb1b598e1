package commands

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/cmd/pim-ssh/cli"
)

var (
	fencedBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	// indentedBlock matches indented code, which some pages use for commands that the lab's tests run.
	indentedBlock = regexp.MustCompile(`\n\n(?:    \S.*\n)+`)
	workflowStep  = regexp.MustCompile(`(?m)^[ -]*run: (.*)`)
	commentLine   = regexp.MustCompile(`(?m)^ *#.*`)
	redirection   = regexp.MustCompile(` \d>`)
)

// callsIn returns the arguments of each pim-ssh command in a page's shell examples.
func callsIn(page string) []string {
	scripts := indentedBlock.FindAllString(fencedBlock.ReplaceAllString(page, ""), -1)
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		switch block[1] {
		case "sh":
			scripts = append(scripts, block[2])
		case "yaml":
			for _, step := range workflowStep.FindAllStringSubmatch(block[2], -1) {
				scripts = append(scripts, step[1])
			}
		}
	}
	script := commentLine.ReplaceAllString(strings.Join(scripts, "\n"), "")
	script = redirection.ReplaceAllString(script, " >")
	script = strings.NewReplacer("\\\n", " ", "\n", "\n ", " -- pim-ssh ", "; pim-ssh ", `"$revision"`, "7").Replace("\n" + script)
	var calls []string
	for _, call := range exampleCall.FindAllStringSubmatch(script, -1) {
		calls = append(calls, strings.TrimSpace(call[1]))
	}
	return calls
}

// hiddenButCurrent are the commands that any page or hint may name, although the help leaves them out.
var hiddenButCurrent = []string{"completion", "known-hosts", "match", "version"}

var errNotInHelp = errors.New("the help does not show this")

// checkCall returns an error if the CLI would reject these arguments, or if they name a hidden command. It does not run the
// command.
func checkCall(call string) error {
	root := Tree(testEnv())
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	found, rest, err := root.Find(hostFirst(shellWords.FindAllString(call, -1)))
	if err != nil {
		return err
	}
	found.InitDefaultHelpFlag()
	if err := found.ParseFlags(rest); err != nil {
		return err
	}
	args := found.Flags().Args()
	onlyAsks := found.Flags().Changed("help") || (found == root && found.Flags().Changed("version"))
	switch {
	case onlyAsks && len(args) == 0:
	case cli.IsGroup(found):
		return fmt.Errorf("%s has no command %q", found.CommandPath(), args)
	default:
		if err := errors.Join(found.ValidateArgs(args), found.ValidateRequiredFlags(), found.ValidateFlagGroups()); err != nil {
			return err
		}
	}
	for at := found; at != nil; at = at.Parent() {
		if at.Hidden && !slices.Contains(hiddenButCurrent, at.Name()) {
			return errNotInHelp
		}
	}
	return nil
}

func TestTheCLIAcceptsEveryCommandInTheManual(t *testing.T) {
	t.Chdir("../../..")
	total := 0
	for _, pattern := range []string{"README.md", "packaging/doc/*.md", "packaging/doc/*/*.md", "packaging/ansible/README.md"} {
		pages, _ := filepath.Glob(pattern) // the pattern is valid
		if len(pages) == 0 {
			t.Errorf("no page matches %s", pattern)
		}
		for _, path := range pages {
			page, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, call := range callsIn(string(page)) {
				total++
				err := checkCall(call)
				// These pages have the commands for provisioning.
				mayHide := []string{"packaging/doc/operate/upgrading.md", "packaging/doc/reference/pim-ssh.md",
					"packaging/doc/reference/pim-ssh-page.md", "packaging/ansible/README.md"}
				if errors.Is(err, errNotInHelp) && slices.Contains(mayHide, path) {
					continue
				}
				if err != nil {
					t.Errorf("%s: pim-ssh %s: %v", path, call, err)
				}
			}
		}
	}
	if total < 50 {
		t.Errorf("found only %d commands", total)
	}
}

func TestManualCheckerFindsCommandsInEveryKindOfCodeBlock(t *testing.T) {
	page := "pim-ssh is prose.\n\n    pim-ssh inbox\n\n```sh\n# a comment; pim-ssh nothing\npim-ssh show \\\nr-1 2>err\n" +
		"true && pim-ssh roles | cat\n```\n\n```text\npim-ssh output\n```\n\n```yaml\n  - run: pim-ssh status\n```\n"
	if diff := cmp.Diff([]string{"inbox", "show  r-1", "roles", "status"}, callsIn(page)); diff != "" {
		t.Error(diff)
	}
}

func TestManualCheckerRejectsInvalidCommands(t *testing.T) {
	for _, call := range []string{"nothing", "audit nothing", "policy", "inbox --nothing", "policy sign", "policy check a b",
		"policy init"} {
		if checkCall(call) == nil {
			t.Errorf("pim-ssh %s is accepted", call)
		}
	}
}
