package term

import (
	"slices"
	"strings"
)

const (
	cardColumns    = 72 // the widest text beside a label, in a pipe
	minCardColumns = 24 // the same on a narrow terminal
	cardMargin     = 16 // the label, its padding and the bar before quoted text
)

// Weight is how much a field matters to a user who decides. Pipes and --verbose show all fields.
type Weight int

// The weights. A prompt ends with the heaviest fields, so that they cannot scroll away.
const (
	Detail     Weight = -2 // a terminal leaves it out
	Background Weight = -1 // a prompt leaves it out
	Notable    Weight = 1
	Decisive   Weight = 2
)

// Field is one labelled part of a card. Quoted text came from a person: it stands behind a bar on every line, so
// that no line of it looks like one of pim-ssh itself.
type Field struct {
	Label  string
	Lines  []string
	Quoted bool
	Tone   Tone // of the lines, on a terminal
	Weight Weight
	Join   string // if set, a terminal puts this between the lines instead of a line break

	Verbatim bool // a time in it is part of a command or a name, and is not made local

	// Web pages use these.
	InSummary  bool // the page of a request shows it in its own way
	Minor      bool // it is folded away
	Unverified bool // only the brokers report it
}

// NewField returns a field that has only a label and lines.
func NewField(label string, lines ...string) Field { return Field{Label: label, Lines: lines} }

// Card is a thing shown in full: a title and fields. Fields without lines are left out.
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
	t.print(t.out, t.local(c).text(t.opt.Columns, t.opt.ColourResults))
}

// StderrCard writes a card to stderr, also with --quiet: the user decides about it.
func (t *Terminal) StderrCard(c Card) { t.print(t.messages, t.promptText(c)) }

// promptText lays out a card about which the user decides.
func (t *Terminal) promptText(c Card) string {
	if t.Short() {
		c = c.above(Background)
	}
	c.Fields = slices.SortedStableFunc(slices.Values(c.Fields), func(a, b Field) int {
		return int(max(a.Weight, 0) - max(b.Weight, 0))
	})
	return t.local(c).text(t.opt.MessageColumns, t.opt.Colour)
}

func (t *Terminal) local(c Card) Card {
	local := Card{Title: c.Title}
	for _, f := range c.Fields {
		f.Lines = slices.Clone(f.Lines)
		for i, line := range f.Lines {
			if !f.Quoted && !f.Verbatim {
				f.Lines[i] = t.LocalTimes(line)
			}
		}
		local.Fields = append(local.Fields, f)
	}
	return local
}

func (c Card) above(w Weight) Card {
	c.Fields = slices.DeleteFunc(slices.Clone(c.Fields), func(f Field) bool { return f.Weight <= w })
	return c
}

// text lays the card out for a terminal of the given width; 0 is a pipe.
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
		label := f.Label
		for _, line := range f.wrapped(beside) {
			b.WriteString("  " + pad(label, 10) + "  " + f.Tone.paint(line, colour) + "\n")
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
	var lines []string
	for _, line := range f.Lines {
		for _, part := range wrapSudo(line, columns, Block) {
			lines = append(lines, strings.TrimRight(bar+part, " "))
		}
	}
	return lines
}

func pad(safe string, columns int) string {
	return safe + strings.Repeat(" ", max(0, columns-width(safe)))
}
