package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/text"
)

// Group makes a command that only has subcommands say which ones it has when an unknown one is typed.
func Group(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommand(cmd, args[0])
	}
	return cmd
}

// CheckTopics makes help and completion, which cobra adds, refuse what is no command and no shell.
func CheckTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "completion":
			Group(cmd)
		case "help":
			cmd.Args = func(_ *cobra.Command, typed []string) error {
				found, rest, err := root.Find(typed)
				if err == nil && found.HasSubCommands() && len(rest) > 0 {
					return unknownCommand(found, rest[0])
				}
				return err
			}
		}
	}
}

func unknownCommand(cmd *cobra.Command, typed string) error {
	cmd.SuggestionsMinimumDistance = 2
	if near := cmd.SuggestionsFor(typed); len(near) > 0 {
		return Usage(cmd.CommandPath()+" "+near[0], "there is no %s %s: did you mean %s?", cmd.CommandPath(), typed,
			strings.Join(near, " or "))
	}
	return Usage(cmd.CommandPath()+" --help", "there is no %s %s", cmd.CommandPath(), typed)
}

// FlagError turns an unknown flag into a usage error; a mistyped subcommand before it is the likelier mistake.
func FlagError(cmd *cobra.Command, err error) error {
	if typed := cmd.Flags().Args(); cmd.HasSubCommands() && len(typed) > 0 {
		return unknownCommand(cmd, typed[0])
	}
	return Usage(cmd.CommandPath()+" --help", "%v", err)
}

// OneArg, SomeArgs, AtMostOneArg, AtMostTwoArgs and NoArgs hold a command to its arguments.
func OneArg(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "exactly one "+name, func(n int) bool { return n == 1 })
}

// SomeArgs wants one argument or more.
func SomeArgs(name, hint string) cobra.PositionalArgs {
	return checkArgs(hint, "one "+name+" or more", func(n int) bool { return n > 0 })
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
	return checkArgs(hint, "no argument", func(n int) bool { return n == 0 })
}

func checkArgs(hint, wanted string, fits func(n int) bool) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if !fits(len(args)) {
			return Usage(hint, "%s wants %s", CommandWords(cmd), wanted)
		}
		return nil
	}
}

// CommandWords returns what names a command behind pim-ssh: "policy sign".
func CommandWords(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "pim-ssh ")
}

// DidYouMean is ": did you mean X?" when one of the words is near what was typed, else nothing.
func DidYouMean(typed string, words []string) string {
	if near, found := text.Nearest(typed, words); found {
		return ": did you mean " + near + "?"
	}
	return ""
}
