package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/text"
)

// OneArg, SomeArgs, AtMostOneArg, AtMostTwoArgs and NoArgs hold a command to its arguments.
func OneArg(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "exactly one "+name, func(n int) bool { return n == 1 })
}

// SomeArgs wants one argument or more.
func SomeArgs(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "at least one "+name, func(n int) bool { return n > 0 })
}

// AtMostOneArg wants none or one.
func AtMostOneArg(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "at most one "+name, func(n int) bool { return n < 2 })
}

// AtMostTwoArgs wants none, one or two.
func AtMostTwoArgs(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "at most two "+name+"s", func(n int) bool { return n < 3 })
}

// NoArgs wants none.
func NoArgs(hint string) cobra.PositionalArgs {
	return checkArgs(hint, "no arguments", func(n int) bool { return n == 0 })
}

func checkArgs(hint, wanted string, fits func(n int) bool) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if fits(len(args)) {
			return nil
		}
		if hasOneWordReason(cmd) {
			why, isTracked := cmd.Flag("why").Value.(*whyValue)
			if isTracked && why.argsBefore < len(args) && fits(why.argsBefore) {
				return Usage(withQuotedReason(cmd, args[:why.argsBefore], args[why.argsBefore:]),
					"put the reason in quotes: --why takes one argument")
			}
		}
		return Usage(hint, "%s takes %s", CommandWords(cmd), wanted)
	}
}

// whyValue notes where --why was typed, because only the words after it can be the rest of the reason.
type whyValue struct {
	pflag.Value
	flags      *pflag.FlagSet
	argsBefore int
}

// Set is called while the command line is parsed.
func (v *whyValue) Set(reason string) error {
	v.argsBefore = v.flags.NArg()
	return v.Value.Set(reason)
}

func trackWhy(cmd *cobra.Command) {
	if why := cmd.Flags().Lookup("why"); why != nil {
		why.Value = &whyValue{Value: why.Value, flags: cmd.Flags()}
	}
	for _, child := range cmd.Commands() {
		trackWhy(child)
	}
}

// hasOneWordReason reports whether --why may have lost the rest of its words for want of quotes.
func hasOneWordReason(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("why") && !strings.Contains(cmd.Flag("why").Value.String(), " ")
}

// withQuotedReason returns the command that was typed, with the stray words as the rest of its reason.
func withQuotedReason(cmd *cobra.Command, args, stray []string) string {
	words := []string{cmd.CommandPath()}
	for _, arg := range args {
		words = append(words, ShellWord(arg))
	}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		values := []string{flag.Value.String()}
		if list, isList := flag.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		for _, value := range values {
			switch {
			case flag.Name == "why":
			case flag.NoOptDefVal != "":
				words = append(words, "--"+flag.Name)
			case value != "":
				words = append(words, "--"+flag.Name, ShellWord(value))
			}
		}
	})
	reason := cmd.Flag("why").Value.String() + " " + strings.Join(stray, " ")
	return strings.Join(words, " ") + " --why " + ShellWord(reason)
}

// ShellWord quotes a word for a shell if it needs that, with double quotes if they are enough.
func ShellWord(word string) string {
	switch {
	case strings.ContainsAny(word, "\"$`\\!"):
		return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
	case strings.ContainsAny(word, " \t\n'*?[]{}()<>|&;#~"):
		return `"` + word + `"`
	}
	return word
}

// CommandWords returns what names a command behind pim-ssh: "policy sign".
func CommandWords(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "pim-ssh ")
}

// DidYouMean is ": did you mean X?" when one of the words is near what was typed, else nothing. The same name
// with or without a domain is the nearest.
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
