package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/term"
)

// helpColumns is the longest line of help.
const helpColumns = 100

// breakInParagraph matches a line break that is only there to keep a help text within helpColumns.
var breakInParagraph = text.LazyRegexp(`(\S)\n(\S)`)

// Help returns a command's help text, wrapped to the terminal's width in columns. Pass 0 if the output is a pipe. For
// the root command it returns only cmd.Long, which is written to fit one screen.
func Help(cmd *cobra.Command, columns int) string {
	columns = min(columns, helpColumns)
	if !cmd.HasParent() {
		return term.Wrap(cmd.Long, columns, "  ") + "\n"
	}

	var b strings.Builder
	section := func(title, body string) {
		body = strings.TrimRightFunc(body, unicode.IsSpace)
		if body != "" {
			fmt.Fprintf(&b, "\n%s:\n%s\n", title, body)
		}
	}

	about := strings.TrimSpace(strings.ToUpper(cmd.Short[:1]) + cmd.Short[1:] + ".\n\n" + cmd.Long)
	if columns > 0 {
		about = term.Wrap(breakInParagraph().ReplaceAllString(about, "$1 $2"), columns, "")
	}
	b.WriteString(about + "\n")

	section("Usage", usageLines(cmd))
	if len(cmd.Aliases) > 0 {
		section("Aliases", "  "+cmd.NameAndAliases())
	}
	section("Commands", term.Wrap(commandLines(cmd), columns, "    "))
	section("Examples", cmd.Example)
	section("Flags", ownFlags(cmd).FlagUsagesWrapped(cmp.Or(columns, helpColumns)))
	section("Global flags", globalFlags(cmd).FlagUsagesWrapped(cmp.Or(columns, helpColumns)))
	return b.String()
}

func usageLines(cmd *cobra.Command) string {
	var b strings.Builder
	if !IsGroup(cmd) {
		b.WriteString("  " + cmd.UseLine() + "\n")
	}
	if cmd.HasAvailableSubCommands() {
		b.WriteString("  " + cmd.CommandPath() + " COMMAND [flags]\n")
	}
	return b.String()
}

func commandLines(cmd *cobra.Command) string {
	var b strings.Builder
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() {
			fmt.Fprintf(&b, "  %-*s  %s\n", child.NamePadding(), child.Name(), child.Short)
		}
	}
	return b.String()
}

// RefusedFlags is the annotation that lists the global flags that a command's help leaves out.
const RefusedFlags = "refused flags"

// ownFlags returns a command's flags, except for the global flags and --help.
func ownFlags(cmd *cobra.Command) *pflag.FlagSet { return flagsOf(cmd, false) }

func globalFlags(cmd *cobra.Command) *pflag.FlagSet { return flagsOf(cmd, true) }

func flagsOf(cmd *cobra.Command, global bool) *pflag.FlagSet {
	chosen := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	unlisted := strings.Fields("help " + cmd.Annotations[RefusedFlags])
	add := func(flag *pflag.Flag) {
		if isGlobal := cmd.Root().PersistentFlags().Lookup(flag.Name) == flag; isGlobal == global && !slices.Contains(unlisted, flag.Name) {
			shown := *flag
			if flag.Value.Type() == "bool" {
				shown.Value = struct{ pflag.Value }{flag.Value} // hides IsBoolFlag, for which pflag appends [=true|false]
			}
			chosen.AddFlag(&shown)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return chosen
}

// describeHelp replaces the texts of cobra's built-in help command, and makes it reject an unknown topic.
func describeHelp(cmd *cobra.Command) {
	cmd.Use = "help [COMMAND…]"
	cmd.Short = "show the help of a command"
	cmd.Long = ""
	cmd.Example = "  pim-ssh help policy propose"
	cmd.Args = func(_ *cobra.Command, typed []string) error {
		found, rest, err := cmd.Root().Find(typed)
		if err == nil && found.HasSubCommands() && len(rest) > 0 {
			return unknownCommand(found, rest)
		}
		return err
	}
}

// describeCompletion replaces the long texts of the completion command that cobra adds.
func describeCompletion(cmd *cobra.Command) {
	cmd.Short = "print the script that sets up Tab completion in a shell"
	cmd.Long = "The deb and rpm packages install these scripts for bash, zsh and fish."
	cmd.Example = "  source <(pim-ssh completion bash)"
	examples := map[string]string{
		"fish":       "  pim-ssh completion fish | source",
		"powershell": "  pim-ssh completion powershell | Out-String | Invoke-Expression",
	}
	for _, shell := range cmd.Commands() {
		shell.Short = "print the completion script for " + shell.Name()
		shell.Long = "Add the line below to your shell's startup file."
		shell.Example = cmp.Or(examples[shell.Name()], "  source <(pim-ssh completion "+shell.Name()+")")
	}
}
