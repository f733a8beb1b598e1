package program

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
)

// CommandLine describes the commands of a daemon. It adds the commands help and version, and the flags --help, -h and
// --version.
type CommandLine struct {
	Name        string // "pim-brokerd"
	Description string // the start of the help; it is wrapped when printed
	Version     string // printed by the version command
	Commands    []Command

	// PrintError prints the error of a command that failed, unless that is a mistake in the command line.
	PrintError func(error)
}

// Command is one command of a daemon.
type Command struct {
	Name       string
	Aliases    []string // other spellings that run the command; the help does not show them
	SuggestFor []string // other words for which "did you mean" offers this command
	Hidden     bool     // only the program itself runs this command, so it is never listed or suggested

	Usage   []string // one line for each form: the arguments and flags that follow the name
	Short   string   // one line for the list of commands
	Long    string   // paragraphs separated by an empty line; they are wrapped when printed
	Example string   // commands and "# comments", one per line, not indented

	// Args names the arguments that are not flags: "FILE" is required, "[FILE]" is optional, and a last "[WHAT…]"
	// takes any number.
	Args []string

	// Setup declares the command's flags and returns the function that runs it. It must have no other effect, because
	// help calls it too. A flag without a description is hidden.
	Setup func(*flag.FlagSet) Action
}

// Action runs a command. The number of arguments has been checked against Command.Args.
type Action func(ctx context.Context, args []string) error

// NoFlags returns the Setup of a command that has no flags.
func NoFlags(run Action) func(*flag.FlagSet) Action {
	return func(*flag.FlagSet) Action { return run }
}

// usageError is a mistake in the command line.
type usageError struct{ error }

// Usagef returns an error about a mistake in the command line. Main prints it with the command's usage, and returns the
// exit code 2.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// Main runs the command that args names, and returns the exit code: 0, 1 if the command failed or its output could not
// be written, or 2 for a mistake in the command line.
func (p CommandLine) Main(ctx context.Context, args []string, stdout *Output, stderr io.Writer) int {
	p = p.withBuiltins(stdout)
	if len(args) == 0 {
		p.printOverview(stderr)
		return 2
	}

	command, err := p.find(args[0])
	switch {
	case err != nil && slices.ContainsFunc(args, isHelpFlag):
		p.printOverview(stdout)
		err = nil
	case err == nil && asksForHelp(args[1:]):
		p.printHelp(stdout, command)
	case err == nil:
		err = command.run(ctx, args[1:])
	}

	switch err = cmp.Or(err, stdout.Err()); {
	case err == nil:
		return 0
	case errors.As(err, new(usageError)):
		p.printUsageError(stderr, command, err)
		return 2
	default:
		p.PrintError(err)
		return 1
	}
}

// withBuiltins adds the commands that every daemon has.
func (p CommandLine) withBuiltins(stdout io.Writer) CommandLine {
	version := Command{
		Name: "version", Aliases: []string{"--version", "-version"}, Short: "print the version",
		Long:    "Print the version of " + p.Name + ", the commit that it was built from, and the version of Go.",
		Example: p.Name + " version",
		Setup: NoFlags(func(context.Context, []string) error {
			fmt.Fprintln(stdout, p.Name, p.Version, runtime.Version())
			return nil
		}),
	}

	help := Command{
		Name: "help", Usage: []string{"[COMMAND]"}, Args: []string{"[COMMAND]"}, Short: "show the help for a command",
		Long: "List all commands, or show the flags and examples of one.", Example: p.Name + " help version",
		Setup: NoFlags(func(_ context.Context, args []string) error {
			if len(args) == 0 {
				p.printOverview(stdout)
				return nil
			}
			command, err := p.find(args[0])
			if err == nil {
				p.printHelp(stdout, command)
			}
			return err
		}),
	}

	p.Commands = slices.Concat(p.Commands, []Command{version, help})
	return p
}

// find returns the command with this name or alias.
func (p CommandLine) find(name string) (Command, error) {
	meant := map[string]string{} // maps each name, alias and synonym to the command to suggest
	for _, c := range p.Commands {
		if c.Name == name || slices.Contains(c.Aliases, name) {
			return c, nil
		}
		for _, word := range slices.Concat([]string{c.Name}, c.Aliases, c.SuggestFor) {
			if !c.Hidden {
				meant[word] = c.Name
			}
		}
	}
	return Command{}, Usagef("unknown command %.40q%s", name, didYouMean(name, meant))
}

// didYouMean returns a question that suggests one of the map's values, or "" if no key is close to the typed word.
func didYouMean(typed string, meant map[string]string) string {
	var words, completions []string
	for word := range meant {
		words = append(words, word)
		if len(typed) > 2 && strings.HasPrefix(word, typed) {
			completions = append(completions, word)
		}
	}

	word, found := text.Nearest(typed, words)
	if len(completions) > 0 {
		word = slices.Min(completions)
		found = true
	}
	if !found {
		return ""
	}
	return fmt.Sprintf("; did you mean %s?", meant[word])
}

func isHelpFlag(arg string) bool { return arg == "--help" || arg == "-help" || arg == "-h" }

// asksForHelp reports whether args has a help flag before any "--". If so, the help is shown even if the other
// arguments are invalid.
func asksForHelp(args []string) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	return slices.ContainsFunc(args, isHelpFlag)
}

// flags returns the command's flags, and the function that runs it with their values.
func (c Command) flags() (*flag.FlagSet, Action) {
	set := flag.NewFlagSet(c.Name, flag.ContinueOnError)
	return set, c.Setup(set)
}

func (c Command) run(ctx context.Context, args []string) error {
	set, action := c.flags()
	args, err := parseFlags(set, args)
	if err != nil {
		return err
	}
	if len(args) < len(c.Args) && !strings.HasPrefix(c.Args[len(args)], "[") {
		return Usagef("%s requires %s", c.Name, c.Args[len(args)])
	}
	if len(args) > len(c.Args) && !strings.HasSuffix(strings.Join(c.Args, " "), "…]") {
		return Usagef("unexpected argument %.40q", args[len(c.Args)])
	}
	return action(ctx, args)
}

// parseFlags sets the flags and returns the positional arguments. It accepts the same syntax as flag.FlagSet.Parse. We
// cannot use Parse itself, because it stops at the first positional argument, and does not return the name of an
// unknown flag.
func parseFlags(set *flag.FlagSet, args []string) (rest []string, err error) {
	given := map[string]string{}
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			return append(rest, args[i+1:]...), nil
		}
		if arg == "-" || !strings.HasPrefix(arg, "-") {
			rest = append(rest, arg)
			continue
		}

		typed, value, hasValue := strings.Cut(arg, "=")
		name := strings.TrimPrefix(typed[1:], "-")
		f := set.Lookup(name)
		switch {
		case f == nil:
			return nil, unknownFlag(set, typed, name)
		case hasValue:
		case isBool(f):
			value = "true"
		case i+1 == len(args):
			return nil, Usagef("%s requires a value", spelling(f))
		default:
			i++
			value = args[i]
		}

		_, takesOneValue := f.Value.(flag.Getter) // a flag.Func may collect several
		switch earlier, isRepeated := given[name]; {
		case value == "":
			return nil, Usagef("%s is empty; is a shell variable not set?", spelling(f))
		case isRepeated && takesOneValue && earlier != value:
			return nil, Usagef("%s takes one value, but has both %.40q and %.40q", spelling(f), earlier, value)
		}
		given[name] = value
		if err := set.Set(name, value); err != nil {
			return nil, Usagef("invalid value %.40q for %s: %w", value, spelling(f), err)
		}
	}
	return rest, nil
}

func unknownFlag(set *flag.FlagSet, typed, name string) error {
	meant := map[string]string{"help": "--help"}
	for _, f := range shownFlags(set) {
		if len(f.Name) > 1 { // Never suggest a one-letter flag, because any typed letter is only one edit away from it.
			meant[f.Name] = spelling(f)
		}
	}
	return Usagef("unknown flag %.40s%s", text.Printable(typed), didYouMean(name, meant))
}

func isBool(f *flag.Flag) bool {
	value, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && value.IsBoolFlag()
}
