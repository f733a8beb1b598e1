package term

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	pretty "github.com/jedib0t/go-pretty/v6/text"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
)

const (
	cardColumns    = 72 // the width of the text next to a label, in piped output
	minCardColumns = 24 // the minimum width of the text next to a label, on a narrow terminal
	cardMargin     = 16 // the width of the label, its padding and the bar before quoted text
)

// Weight is how important a field is for a user's decision. Piped output and --verbose show all fields.
type Weight int

// Fields with a negative weight can be hidden. In a confirmation prompt, fields with a positive weight are moved to the
// end, so that they cannot scroll off the screen.
const (
	Detail     Weight = -2 // shown only in piped output, or with --verbose
	Background Weight = -1 // hidden in prompts
	Notable    Weight = 1
	Decisive   Weight = 2
)

// Field is one labelled part of a card. Set Quoted for text that a user wrote. Each of its lines is then prefixed with
// a bar, so that it cannot pass for output of pim-ssh.
type Field struct {
	Label  string
	Lines  []string
	Quoted bool
	Tone   Tone // the colour of the lines on a terminal
	Weight Weight
	Join   string // if set, a terminal joins the lines with this separator instead of line breaks

	Verbatim  bool // do not convert times to local time, because they are part of a command or name
	IsShell   bool // with Quoted: the lines are shell commands, in which every space and backslash matters
	IsListing bool // with IsShell: the lines are from Listing, and are numbered so that none can pass for the rest of another

	// The following options apply to web pages.
	InSummary  bool // the request page already shows this field in its summary
	Minor      bool // collapsed by default
	Unverified bool // the value comes from the brokers and is not verified
}

// NewField returns a field that has only a label and lines.
func NewField(label string, lines ...string) Field { return Field{Label: label, Lines: lines} }

// Card is the detailed view of one item, with a title and fields. Fields without lines are left out.
type Card struct {
	Title  string
	Fields []Field
}

// With returns the card with more fields at its end.
func (c Card) With(more []Field) Card { return Card{c.Title, slices.Concat(c.Fields, more)} }

// Card writes a card to stdout.
func (t *Terminal) Card(c Card) {
	if t.ShortResults() {
		c = c.above(Detail)
	}
	t.print(t.out, t.local(c, t.opt.Columns).text(t.opt.Columns, t.opt.ColourResults))
}

// StderrCard writes a card to stderr, even with --quiet, because the user needs it for a decision.
func (t *Terminal) StderrCard(c Card) { t.print(t.messages, t.promptText(c)) }

// promptText lays out a card for a prompt, with the most important fields last.
func (t *Terminal) promptText(c Card) string {
	if t.Short() {
		c = c.above(Background)
	}
	c.Fields = slices.SortedStableFunc(slices.Values(c.Fields), func(a, b Field) int {
		return int(max(a.Weight, 0) - max(b.Weight, 0))
	})
	return t.local(c, t.opt.MessageColumns).text(t.opt.MessageColumns, t.opt.Colour)
}

func (t *Terminal) local(c Card, columns int) Card {
	local := Card{Title: c.Title}
	for _, f := range c.Fields {
		f.Lines = slices.Clone(f.Lines)
		for i, line := range f.Lines {
			if columns > 0 && !f.Quoted && !f.Verbatim {
				f.Lines[i] = t.LocalTimes(line)
			}
		}
		local.Fields = append(local.Fields, f)
	}
	return local
}

func (c Card) above(w Weight) Card {
	c.Fields = lists.Drop(c.Fields, func(f Field) bool { return f.Weight <= w })
	return c
}

// text formats the card for a terminal of the given width. A width of 0 means that the output is a pipe.
func (c Card) text(columns int, colour bool) string {
	beside := cardColumns
	if columns > 0 {
		beside = max(columns-cardMargin, minCardColumns)
	}

	var b strings.Builder
	if c.Title != "" {
		b.WriteString(Escape(c.Title) + "\n")
	}
	for _, f := range c.Fields {
		if columns > 0 && f.Join != "" {
			f.Lines = []string{strings.Join(f.Lines, f.Join)}
		}
		label := Escape(f.Label)
		for _, line := range f.wrapped(beside) {
			b.WriteString("  " + pretty.Pad(label, 10, ' ') + "  " + f.Tone.paint(line, colour) + "\n")
			label = ""
		}
	}
	return b.String()
}

func (f Field) wrapped(columns int) []string {
	bar := ""
	if f.Quoted {
		bar = "│ "
	}
	digits := 0
	if f.IsListing {
		digits = len(strconv.Itoa(len(f.Lines))) + 1
	}
	var lines []string
	for i, line := range f.Lines {
		parts := wrapSudo(line, columns, `\`, Block)
		if f.IsShell {
			parts = shellRows(line, columns-digits)
		}
		number := ""
		if f.IsListing {
			number = strconv.Itoa(i+1) + " "
		}
		for _, part := range parts {
			lines = append(lines, strings.TrimRight(fmt.Sprintf("%*s%s%s", digits, number, bar, part), " "))
			number = ""
		}
	}
	return lines
}

// strayMark matches an accent on a space or on punctuation. It is hard to see, and makes a shell read a following # as text.
var strayMark = text.LazyRegexp(`[ -@[-\x60{-~]\pM`)

// Listing splits a command's input into lines that are safe to show. It marks tabs and spaces at the end of a line, which
// can change what a shell does.
func Listing(input string) (lines []string) {
	marks := strings.NewReplacer("\t", "⇥   ", "⇥", `\u21e5`, "␣", `\u2423`, "↩", `\u21a9`)
	for line := range strings.Lines(input) {
		line = strings.TrimSuffix(line, "\n")
		trimmed := strings.TrimRight(line, " ")
		shown := strayMark().ReplaceAllStringFunc(marks.Replace(trimmed), func(pair string) string { return pair[:1] + Escape(pair[1:]) })
		lines = append(lines, Exact(shown)+strings.Repeat("␣", len(line)-len(trimmed)))
	}
	return lines
}

// shellRows splits a command into full rows. Each but the last ends with a mark, because a line break would mean
// something to a shell, and a space before it would be invisible.
func shellRows(command string, columns int) (rows []string) {
	const mark = "↩"
	for rest := Exact(command); ; {
		cut := fit(rest, columns-width(mark))
		if cut == len(rest) {
			return append(rows, rest)
		}
		rows = append(rows, rest[:cut]+mark)
		rest = rest[cut:]
	}
}
