package commands

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/cmd/internal/hinttest"
	"pim-ssh/cmd/pim-ssh/cli"
)

// namesHiddenCommand lists the files that may mention a command that the help leaves out, and the commands that each may
// mention. They define those commands, or have messages for users whose provisioning scripts already use them.
var namesHiddenCommand = map[string][]string{
	"cmd/pim-ssh/commands/policy/diff.go":     {"policy diff"},
	"broker/statement/enrolment.go":           {"host token"},
	"cmd/pim-hostd/commands.go":               {"host token", "policy draft"},
	"cmd/pim-ssh/commands/hosts/pooltoken.go": {"host token"},
	"cmd/pim-ssh/commands/hosts/remove.go":    {"host token"},
	"cmd/pim-ssh/commands/hosts/token.go":     {"host token"},
	"cmd/pim-ssh/commands/policy/draft.go":    {"policy draft", "policy init"},
	"cmd/pim-ssh/commands/policy/policy.go":   {"policy init"},
	"cmd/pim-ssh/commands/mobile/command.go":  {"web mobile"},
}

func TestEveryHintSuggestsValidCommandListedInHelp(t *testing.T) {
	for _, hint := range hinttest.Find(t, "pim-ssh") {
		file, _, _ := strings.Cut(hint.Place, ":")
		begins := func(command string) bool { return strings.HasPrefix(strings.Join(hint.Words, " ")+" ", command+" ") }
		if slices.ContainsFunc(namesHiddenCommand[file], begins) {
			continue
		}
		if err := checkHint(hint); err != nil {
			t.Errorf("%s: %v", hint, err)
		}
	}
}

func TestHintCheckerRejectsInvalidCommandsAndFlags(t *testing.T) {
	for _, text := range []string{"pim-ssh nothing", "see pim-ssh audit nothing", "see pim-ssh inbox --nothing", "pim-ssh inbox -Z",
		"pim-ssh policy diff shows it", "try: pim-ssh host remove", "run pim-ssh host remove %s %s", "pim-ssh block %s",
		"pim-ssh request root --reason x", "pim-ssh request root --why"} {
		if checkHint(hinttest.In(text, "pim-ssh")[0]) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// checkHint returns an error if the CLI would reject a hint's command, or if the hint uses a hidden command or a
// synonym of a flag. It does not run the command.
func checkHint(hint hinttest.Hint) error {
	// If the source appends a variable to the last word, that variable may hold more arguments.
	words := slices.Clone(hint.Words)
	last, isOpenEnded := strings.CutSuffix(words[len(words)-1], hinttest.Unknown)
	if last != "" {
		words[len(words)-1] = last
	}
	env := testEnv()
	cmd, rest, err := Tree(env).Find(hostFirst(words))
	env.NoInput = true
	if err != nil {
		return err
	}
	for at := cmd; at != nil; at = at.Parent() {
		if at.Hidden && !slices.Contains(hiddenButCurrent, at.Name()) {
			return errNotInHelp
		}
	}
	if !hint.Whole {
		rest = append(rest, hinttest.Unknown) // a sentence may name a flag without its value
	}
	args, err := parseHintFlags(cmd, rest)
	switch {
	case err != nil:
		return err
	case cli.IsGroup(cmd) && len(args) > 0 && args[0] != hinttest.Unknown:
		return fmt.Errorf("%s has no command %s", cmd.CommandPath(), args[0])
	case !hint.Whole, cmd.Flags().Changed("help"), isOpenEnded && last != "":
		return nil
	}
	err = errors.Join(cmd.ValidateArgs(args), cmd.ValidateRequiredFlags(), cmd.ValidateFlagGroups())
	if err == nil && cmd.PreRunE != nil { // this runs checks such as cli.RequireWhy
		return cmd.PreRunE(cmd, args)
	}
	return err
}

// parseHintFlags checks the flags in a hint, and returns the remaining arguments.
func parseHintFlags(cmd *cobra.Command, words []string) ([]string, error) {
	cmd.InitDefaultHelpFlag()
	err := cmd.Flags().ParseAll(words, func(flag *pflag.Flag, value string) error {
		isSpelt := slices.ContainsFunc(words, func(word string) bool {
			name, _, _ := strings.Cut(word, "=")
			return name == "--"+flag.Name || name == "-"+flag.Shorthand
		})
		if flag.Hidden || !isSpelt {
			return fmt.Errorf("--%s: %w", flag.Name, errNotInHelp)
		}
		flag.Changed = true
		isPlaceholder := value == strings.ToUpper(value)
		if err := flag.Value.Set(value); err != nil && !isPlaceholder {
			return err
		}
		return nil
	})
	return cmd.Flags().Args(), err
}
