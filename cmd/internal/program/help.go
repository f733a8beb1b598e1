package program

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"pim-ssh/broker/lib/text"
)

// helpWidth is the column at which help text is wrapped.
const helpWidth = 100

// printOverview prints the program's description and its commands.
func (p CommandLine) printOverview(w io.Writer) {
	printParagraphs(w, p.Description)
	fmt.Fprintf(w, "Usage:\n  %s COMMAND [FLAGS]\n\nCommands:\n", p.Name)
	var rows [][2]string
	for _, c := range p.Commands {
		if !c.Hidden {
			rows = append(rows, [2]string{c.Name, c.Short})
		}
	}
	printColumns(w, rows)
	fmt.Fprintf(w, "\nFor flags and examples, run \"%[1]s help COMMAND\". For the manual, run \"man %[1]s\".\n", p.Name)
}

// printHelp prints the description, usage, flags and examples of one command.
func (p CommandLine) printHelp(w io.Writer, c Command) {
	printParagraphs(w, c.Long)
	p.printUsage(w, c)

	set, _ := c.flags()
	var rows [][2]string
	for _, f := range shownFlags(set) {
		value, description := flag.UnquoteUsage(f)
		if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "0" {
			description += " (default: " + f.DefValue + ")"
		}
		rows = append(rows, [2]string{strings.TrimSpace(spelling(f) + " " + value), description})
	}
	if len(rows) > 0 {
		fmt.Fprint(w, "\nFlags:\n")
		printColumns(w, rows)
	}

	if c.Example != "" {
		fmt.Fprint(w, "\nExamples:\n")
		for line := range strings.SplitSeq(c.Example, "\n") {
			fmt.Fprintln(w, strings.TrimRight("  "+line, " "))
		}
	}
}

func (p CommandLine) printUsage(w io.Writer, c Command) {
	fmt.Fprintln(w, "Usage:")
	forms := c.Usage
	if len(forms) == 0 {
		forms = []string{""}
	}
	for _, form := range forms {
		fmt.Fprintln(w, " ", strings.TrimSpace(p.Name+" "+c.Name+" "+form))
	}
}

// printUsageError prints a mistake in the command line. The command is the zero value if it was not found.
func (p CommandLine) printUsageError(w io.Writer, c Command, err error) {
	fmt.Fprintf(w, "%s: %v\n", p.Name, err)
	if c.Name == "" || c.Name == "help" {
		fmt.Fprintf(w, "  try: %s help\n", p.Name)
		return
	}
	fmt.Fprintf(w, "  try: %s help %s\n\n", p.Name, c.Name)
	p.printUsage(w, c)
}

// shownFlags returns the flags that have a description, in alphabetical order.
func shownFlags(set *flag.FlagSet) (shown []*flag.Flag) {
	set.VisitAll(func(f *flag.Flag) {
		if f.Usage != "" {
			shown = append(shown, f)
		}
	})
	return shown
}

// spelling returns a flag as the help writes it: -o or --config.
func spelling(f *flag.Flag) string {
	if len(f.Name) == 1 {
		return "-" + f.Name
	}
	return "--" + f.Name
}

// printParagraphs prints each paragraph wrapped, and followed by an empty line.
func printParagraphs(w io.Writer, paragraphs string) {
	if paragraphs == "" {
		return
	}
	for paragraph := range strings.SplitSeq(paragraphs, "\n\n") {
		fmt.Fprintf(w, "%s\n\n", strings.Join(text.WrapParagraph(paragraph, helpWidth), "\n"))
	}
}

// printColumns prints names and their descriptions, which are wrapped in their own column.
func printColumns(w io.Writer, rows [][2]string) {
	width := 0
	for _, row := range rows {
		width = max(width, utf8.RuneCountInString(row[0]))
	}
	for _, row := range rows {
		name := row[0]
		for _, line := range text.WrapParagraph(row[1], helpWidth-width-len("     ")) {
			fmt.Fprintf(w, "  %-*s   %s\n", width, name, line)
			name = ""
		}
	}
}
