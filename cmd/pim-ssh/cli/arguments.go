package cli

import (
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/lib/text"
)

// OneArg requires exactly one positional argument. The usage error calls the argument by name, such as "HOST", and
// suggests hint as the next step. The functions below use name and hint in the same way.
func OneArg(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "exactly one "+name, 1, 1)
}

// SomeArgs requires at least one argument.
func SomeArgs(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "at least one "+name, 1, math.MaxInt)
}

// AtMostOneArg allows at most one argument.
func AtMostOneArg(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "at most one "+name, 0, 1)
}

// AtMostTwoArgs allows at most two arguments.
func AtMostTwoArgs(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "at most two "+name+"s", 0, 2)
}

// NoArgs allows no arguments.
func NoArgs(hint string) cobra.PositionalArgs {
	return checkArgs(hint, "no arguments", 0, 0)
}

func checkArgs(hint, wanted string, least, most int) cobra.PositionalArgs {
	fits := func(n int) bool { return least <= n && n <= most }
	return func(cmd *cobra.Command, args []string) error {
		if fits(len(args)) {
			return nil
		}
		if hasOneWordReason(cmd) {
			why, isTracked := cmd.Flag("why").Value.(*singleValue)
			if isTracked && why.argsBefore < len(args) && fits(why.argsBefore) {
				return Usage(withQuotedReason(cmd, args[:why.argsBefore], args[why.argsBefore:]),
					"put the reason in quotes: --why takes one argument")
			}
		}
		return Usage(hint, "%s takes %s", CommandWords(cmd), wanted)
	}
}

// hasOneWordReason reports whether --why is a single word, which suggests that the user forgot to quote a longer
// reason.
func hasOneWordReason(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("why") && !strings.Contains(cmd.Flag("why").Value.String(), " ")
}

// withQuotedReason rebuilds the user's command line, with the stray words moved into a quoted --why.
func withQuotedReason(cmd *cobra.Command, args, stray []string) string {
	words := []string{cmd.CommandPath()}
	for _, arg := range args {
		words = append(words, text.ShellWord(arg))
	}

	cmd.Flags().Visit(func(flag *pflag.Flag) {
		values := []string{flag.Value.String()}
		if list, isList := flag.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		for _, value := range values {
			switch {
			case flag.Name == "why":
			case flag.NoOptDefVal != "" && value != flag.NoOptDefVal:
				words = append(words, "--"+flag.Name+"="+value)
			case flag.NoOptDefVal != "":
				words = append(words, "--"+flag.Name)
			case value != "":
				words = append(words, "--"+flag.Name, text.ShellWord(value))
			}
		}
	})

	reason := cmd.Flag("why").Value.String() + " " + strings.Join(stray, " ")
	return strings.Join(words, " ") + " --why " + text.ShellWord(reason)
}

// CommandWords returns a command's path without the leading "pim-ssh", such as "policy sign".
func CommandWords(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "pim-ssh ")
}

// DidYouMean returns ": did you mean X?" if one of the words is similar to what the user typed, and "" otherwise. It
// prefers a word that differs only by a domain suffix.
func DidYouMean(typed string, words []string) string {
	if slices.Contains(words, typed) {
		return ""
	}
	for _, word := range words {
		if strings.HasPrefix(word, typed+".") || strings.HasPrefix(typed, word+".") {
			return ": did you mean " + word + "?"
		}
	}
	if near, found := text.Nearest(typed, words); found {
		return ": did you mean " + near + "?"
	}
	return ""
}
