package cli

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/term"
)

// onlyGroup is the annotation of a command that does nothing but hold subcommands.
const onlyGroup = "group"

// maxSuggestions is how many commands an error suggests.
const maxSuggestions = 4

// flagSynonyms maps old flag names, and names that users expect from other programs, to the current names.
var flagSynonyms = map[string]string{"reason": "why", "duration": "for", "person": "user", "hosts": "host", "new-line": "new-code"}

// guesses holds suggestions for commands that users often try but that do not exist. For example, the first entry
// suggests "audit list" to a user who types "search" or "logs", either directly after "pim-ssh" or after "pim-ssh
// audit". The first entry that fits is used.
var guesses = []struct{ words, parents, meant string }{
	{"search,logs", "audit", "audit list"},
	{"who,active,sessions", "access audit host user", "access list"},
	{"mfa,2fa", "account user", "account totp enrol"},
	{"invite", "user", "user add NAME"},
	{"admin,promote", "user policy", "user add NAME --admin"},
	{"group", "user policy", "user add NAME --group GROUP"},
	{"disable", "account user", "block NAME"},
	{"key unblock,subject unblock", "", "unblock NAME"},
	{"key list,subject list", "", "block --list"},
	{"key,subject", "", "block NAME"},
	{"join", "account", "login --no-sso CHAINFILE"},
	{"setup", "account", "login --setup --no-sso, or to undo it: pim-ssh login --remove"},
	{"withdraw,return", "access", "cancel ID"},
	{"withdraw", "policy", "policy decline --why TEXT"},
	{"set", "policy", "policy edit KEY=VALUE"},
	{"apply", "policy", "policy propose FILE"},
	{"person remove", "policy", "user remove NAME --propose=false"},
	{"person", "policy", "user --help"},
	{"page", "", "web mobile"},
}

// Group sets up a command that only has subcommands. It prints help when run alone, and suggests alternatives to an
// unknown subcommand.
func Group(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.Annotations = map[string]string{onlyGroup: "yes"}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommand(cmd, args)
	}
	return cmd
}

// IsGroup reports whether a command was made by Group.
func IsGroup(cmd *cobra.Command) bool { return cmd.Annotations[onlyGroup] != "" }

// Finish adds the shared behaviour to a complete command tree: help, suggestions, flag synonyms and completion.
func Finish(root *cobra.Command, env *Env) {
	root.SetFlagErrorFunc(flagError)
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(flagSynonyms[name], name))
	})
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { cmd.Print(Help(cmd, term.Width(env.Stdout, env.Getenv))) })

	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "completion":
			describeCompletion(Group(cmd))
		case "help":
			describeHelp(cmd)
		}
	}

	completeNames(root, env)
	wrapSingleValues(root)
}

// unknownCommand returns the error for args, of which the first is not a subcommand of cmd.
func unknownCommand(cmd *cobra.Command, args []string) error {
	for _, guess := range guesses {
		applies := !cmd.HasParent() || slices.Contains(strings.Fields(guess.parents), cmd.Name())
		for words := range strings.SplitSeq(guess.words, ",") {
			if applies && strings.HasPrefix(strings.Join(args, " ")+" ", words+" ") {
				return Usage(cmd.Root().Name()+" "+guess.meant, "unknown command \"%s %s\"", cmd.CommandPath(), words)
			}
		}
	}
	typed := args[0]
	near := suggestions(cmd, typed)
	if len(near) == 0 {
		return Usage(cmd.CommandPath()+" --help", "unknown command \"%s %s\"", cmd.CommandPath(), typed)
	}
	return Usage(cmd.CommandPath()+" "+near[0], "unknown command \"%s %s\": did you mean %s?", cmd.CommandPath(), typed,
		strings.Join(near[:min(len(near), maxSuggestions)], " or "))
}

// suggestions returns the commands that a mistyped word may mean, from cmd's subcommands and from the level below them.
func suggestions(cmd *cobra.Command, typed string) []string {
	cmd.SuggestionsMinimumDistance = 2
	var meant, below []string
	for _, child := range cmd.Commands() {
		if slices.Contains(child.SuggestFor, typed) {
			meant = append(meant, child.Name())
		}
		for _, inner := range child.Commands() {
			if inner.Name() == typed && !child.Hidden && !inner.Hidden {
				below = append(below, child.Name()+" "+typed)
			}
		}
	}
	if exact := append(meant, below...); len(exact) > 0 {
		return exact
	}

	near := cmd.SuggestionsFor(typed)
	for _, child := range cmd.Commands() {
		if len(near) == 0 && !child.Hidden {
			child.SuggestionsMinimumDistance = 1
			for _, inner := range child.SuggestionsFor(typed) {
				below = append(below, child.Name()+" "+inner)
			}
		}
	}
	return append(near, below...)
}

// flagError turns a flag parsing error into a usage error. If an unknown subcommand precedes the flag, it reports that
// instead, as the more likely mistake.
func flagError(cmd *cobra.Command, err error) error {
	invalid, isInvalid := errors.AsType[*pflag.InvalidValueError](err)
	if typed := cmd.Flags().Args(); len(typed) > 0 && (IsGroup(cmd) || (cmd.HasSubCommands() && !isInvalid)) {
		return unknownCommand(cmd, typed)
	}
	meant := ""
	if isInvalid && invalid.GetFlag().Name == "output" && cmd.Flag("out") != nil {
		meant = "; to write a file, use --out"
	}
	if unknown, is := errors.AsType[*pflag.NotExistError](err); is {
		if near, found := nearestFlag(cmd, cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName())); found {
			meant = ": did you mean --" + near + "?"
		}
	}
	return Usage(cmd.CommandPath()+" --help", "%v%s", err, meant)
}

// nearestFlag returns the flag that a name may mean. The name may have been typed with a single dash.
func nearestFlag(cmd *cobra.Command, typed string) (name string, found bool) {
	if cmd.Flags().Lookup(typed) != nil {
		return typed, true
	}
	var names []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	return text.Nearest(typed, names)
}
