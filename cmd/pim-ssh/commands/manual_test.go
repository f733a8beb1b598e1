package commands

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/cmd/pim-ssh/cli"
)

var (
	flagName = regexp.MustCompile(`--([a-z][a-z-]*)`)
	// shellBlock matches the commands of an example.
	shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")
)

func TestManualNamesEveryCommandAndFlag(t *testing.T) {
	entries := commandEntries(t)
	eachCommand(Tree(testEnv()), func(cmd *cobra.Command) {
		words := strings.TrimPrefix(cmd.CommandPath(), "pim-ssh ")
		// One entry covers the shells of completion.
		if (cli.IsGroup(cmd) && words != "completion") || cmd.Parent().Name() == "completion" {
			return
		}
		entry, found := entries[words]
		if !found {
			t.Errorf("the manual does not name %s", words)
			return
		}
		syntax, _, _ := strings.Cut(strings.TrimPrefix(entry, "\n```text\n"), "```")
		if !strings.HasPrefix(syntax, cmd.CommandPath()) {
			t.Errorf("the entry for %s does not begin with its syntax", words)
		}
		var documented []string
		for _, flag := range flagName.FindAllStringSubmatch(syntax, -1) {
			if cmd.Root().PersistentFlags().Lookup(flag[1]) == nil {
				documented = append(documented, flag[1])
			}
		}
		slices.Sort(documented)
		if diff := cmp.Diff(ownFlags(cmd), slices.Compact(documented)); diff != "" {
			t.Errorf("flags of %s: -command +manual\n%s", words, diff)
		}
		if !slices.Contains(exampleCommands(t, entry), cmd.CommandPath()) {
			t.Errorf("the manual has no example of %s", words)
		}
	})
}

// ownFlags returns the sorted names of a command's flags, without the global ones.
func ownFlags(cmd *cobra.Command) []string {
	var names []string
	for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			if flag.Name != "help" && cmd.Root().PersistentFlags().Lookup(flag.Name) == nil {
				names = append(names, flag.Name)
			}
		})
	}
	slices.Sort(names)
	return names
}

// pflag aligns the columns by bytes, so a letter of several bytes shifts them.
func TestHelpNamesTheArgumentOfEachFlag(t *testing.T) {
	walk(Tree(testEnv()), func(cmd *cobra.Command) {
		cmd.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			name, _ := pflag.UnquoteUsage(flag)
			if slices.Contains([]string{"string", "strings", "int", "uint"}, name) || len(name) > len([]rune(name)) {
				t.Errorf("%s --%s %s: want an ASCII word for its argument", cmd.CommandPath(), flag.Name, name)
			}
		})
	})
}

func TestManualListsNoNonexistentCommandsOrFlags(t *testing.T) {
	entries := commandEntries(t)
	if len(entries) < 20 {
		t.Fatalf("the manual has %d commands", len(entries))
	}
	described := regexp.MustCompile("(?m)^- (?:`-[a-z]`, )?`--([a-z-]+)")
	for words, entry := range entries {
		cmd := findCommand(t, words)
		if cli.IsGroup(cmd) {
			continue // it describes the flags that its subcommands share
		}
		for _, flag := range described.FindAllStringSubmatch(entry, -1) {
			if cmd.Flag(flag[1]) == nil {
				t.Errorf("the manual names %s --%s, which is not there", words, flag[1])
			}
		}
	}
}

func TestCLIReferenceExamplesAreValidCommands(t *testing.T) {
	if found := exampleCommands(t, referencePage(t, "pim-ssh.md")); len(found) < 80 {
		t.Errorf("the manual has %d examples", len(found))
	}
}

func TestBreakGlassManualUsesOnlyValidCommands(t *testing.T) {
	page := referencePage(t, "pim-ssh-breakglass.md")
	if found := exampleCommands(t, page); len(found) < 8 {
		t.Errorf("the manual has %d commands", len(found))
	}
	for _, quoted := range regexp.MustCompile("`pim-ssh ([a-z ]+)`").FindAllStringSubmatch(page, -1) {
		findCommand(t, quoted[1])
	}
}

// walk visits every command that can be run.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	for _, child := range cmd.Commands() {
		if child.HasSubCommands() {
			walk(child, visit)
			continue
		}
		visit(child)
	}
}

func referencePage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../packaging/doc/reference/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// commandEntries returns the text of each command's section in pim-ssh(1), keyed by the words after "pim-ssh".
func commandEntries(t *testing.T) map[string]string {
	t.Helper()
	entries := map[string]string{}
	for _, section := range regexp.MustCompile(`(?m)^###? `).Split(referencePage(t, "pim-ssh.md"), -1) {
		heading, text, _ := strings.Cut(section, "\n")
		if words, isCommand := strings.CutPrefix(heading, "pim-ssh "); isCommand {
			entries[words] = text
		}
	}
	return entries
}

func findCommand(t *testing.T, words string) *cobra.Command {
	t.Helper()
	cmd, rest, err := Tree(testEnv()).Find(strings.Fields(words))
	if err != nil || len(rest) > 0 || !cmd.HasParent() {
		t.Fatalf("the manual names %s, which is not there", words)
	}
	return cmd
}

// exampleCommands checks that pim-ssh accepts the flags and arguments in each example. It returns the commands' paths.
func exampleCommands(t *testing.T, markdown string) []string {
	t.Helper()
	var paths []string
	for _, block := range shellBlock.FindAllStringSubmatch(markdown, -1) {
		indented := strings.NewReplacer("\\\n", " ", "\n", "\n  ").Replace("\n" + block[1])
		for _, call := range exampleCall.FindAllStringSubmatch(indented, -1) {
			cmd, rest, err := Tree(testEnv()).Find(hostFirst(shellWords.FindAllString(call[1], -1)))
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil || !cmd.HasParent() || cli.IsGroup(cmd) {
				t.Errorf("the example %q is not a command: %v", call[1], err)
				continue
			}
			if cmd.Parent().Name() == "completion" {
				cmd = cmd.Parent()
			}
			paths = append(paths, cmd.CommandPath())
		}
	}
	return paths
}
