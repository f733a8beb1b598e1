package commands

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
)

// eachCommand visits every command below cmd, including groups and hidden commands.
func eachCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	for _, child := range cmd.Commands() {
		visit(child)
		eachCommand(child, visit)
	}
}

func TestTopHelpFitsOneScreenAndNamesEveryVisibleCommand(t *testing.T) {
	root := Tree(testEnv())
	if lines := strings.Count(cli.Help(root, 80), "\n"); lines > 24 {
		t.Errorf("the top help has %d lines", lines)
	}
	listed := map[string]bool{"unblock": true} // named beside block
	for _, row := range regexp.MustCompile(`(?m)^  ([a-z]+(?:, [a-z]+)*)  +[a-z]`).FindAllStringSubmatch(topHelp, -1) {
		for name := range strings.SplitSeq(row[1], ", ") {
			listed[name] = true
		}
	}
	var visible []string
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() {
			visible = append(visible, cmd.Name())
		}
	}
	if names := slices.Sorted(maps.Keys(listed)); !slices.Equal(names, visible) {
		t.Errorf("the help names %v, and the commands are %v", names, visible)
	}
}

func TestNoHelpLineIsOver100Columns(t *testing.T) {
	check := func(cmd *cobra.Command) {
		for line := range strings.SplitSeq(cli.Help(cmd, 0), "\n") {
			if columns := utf8.RuneCountInString(line); columns > 100 || (columns > 80 && !cmd.HasParent()) {
				t.Errorf("%s: %s", cmd.CommandPath(), line)
			}
		}
	}
	root := Tree(testEnv())
	check(root)
	eachCommand(root, check)
}

// Only commands may be wider, because they are copied.
func TestHelpFitsATerminalOf80Columns(t *testing.T) {
	eachCommand(Tree(testEnv()), func(cmd *cobra.Command) {
		for line := range strings.SplitSeq(cli.Help(cmd, 80), "\n") {
			isCommand := strings.Contains(cmd.Example+"  "+cmd.UseLine(), line) && !strings.HasPrefix(line, "  #")
			if utf8.RuneCountInString(line) > 80 && !isCommand {
				t.Errorf("%s: %s", cmd.CommandPath(), line)
			}
		}
	})
}

// exampleCall matches one use of pim-ssh in an example, up to a pipe, a redirection or a comment.
var exampleCall = regexp.MustCompile(`(?m)(?:^ +|[(|;&] *|=\S+ +|Command )pim-ssh ((?:"[^"]*"|'[^']*'|[^|;&<>#)\n])+)`)

var shellWords = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)

// An example must use its own command, and the command must accept its flags and its number of arguments.
func TestEveryCommandHasAnExampleThatItAccepts(t *testing.T) {
	eachCommand(Tree(testEnv()), func(cmd *cobra.Command) {
		usesItself := false
		for _, call := range exampleCall.FindAllStringSubmatch(strings.ReplaceAll(cmd.Example, "\\\n", " "), -1) {
			words := hostFirst(shellWords.FindAllString(call[1], -1))
			found, rest, err := Tree(testEnv()).Find(words)
			if err == nil {
				err = found.ParseFlags(rest)
			}
			if err == nil {
				err = found.ValidateArgs(found.Flags().Args())
			}
			if err != nil || !found.HasParent() || cli.IsGroup(found) {
				t.Errorf("%s: the example %q is not a command: %v", cmd.CommandPath(), call[1], err)
				continue
			}
			for at := found; at != nil; at = at.Parent() {
				usesItself = usesItself || at.CommandPath() == cmd.CommandPath()
			}
		}
		if !usesItself {
			t.Errorf("%s has no example of itself", cmd.CommandPath())
		}
	})
}

func TestNumberOfCommandsInHelpIsUnchanged(t *testing.T) {
	for _, words := range onlyInReference {
		findCommand(t, words)
	}
	shown := 0
	eachCommand(Tree(testEnv()), func(cmd *cobra.Command) {
		isShown := cmd.IsAvailableCommand() && !cli.IsGroup(cmd)
		cmd.VisitParents(func(parent *cobra.Command) { isShown = isShown && !parent.Hidden })
		if isShown {
			shown++
		}
	})
	if shown != 91 {
		t.Errorf("help shows %d commands; before you add one, see whether another can take its task", shown)
	}
}

// testEnv returns an environment in which commands can be built and inspected, but not run.
func testEnv() *cli.Env {
	return &cli.Env{Stdout: os.Stdout, Stderr: os.Stderr, Getenv: func(string) string { return "" }, Now: time.Now}
}
