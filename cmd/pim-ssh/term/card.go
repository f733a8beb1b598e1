package term

import (
	"io"
	"math"
	"slices"
	"strings"
)

// cardColumns is how wide the text beside a label may be.
const cardColumns = 72

// Field is one labelled part of a card. Quoted text came from a person: it stands behind a bar on every line, so
// that no line of it looks like one of pim-ssh itself.
type Field struct {
	Label  string
	Lines  []string
	Quoted bool
}

// Card is a thing shown in full: a title and fields. Fields without lines are left out.
type Card struct {
	Title  string
	Fields []Field
}

// With returns the card with more fields at its end.
func (c Card) With(more []Field) Card { return Card{c.Title, slices.Concat(c.Fields, more)} }

// Card writes a card to stdout.
func (t *Terminal) Card(c Card) { io.WriteString(t.out, c.text()) }

// StderrCard writes a card to stderr, also with --quiet: the person decides about it.
func (t *Terminal) StderrCard(c Card) { io.WriteString(t.messages, c.text()) }

func (c Card) text() string {
	var b strings.Builder
	b.WriteString(Escape(c.Title) + "\n")
	for _, f := range c.Fields {
		label := f.Label
		for _, line := range f.wrapped() {
			b.WriteString("  " + pad(label, 10) + "  " + line + "\n")
			label = ""
		}
	}
	return b.String()
}

func (f Field) wrapped() []string {
	bar := ""
	if f.Quoted {
		bar = "│ "
	}
	var lines []string
	for _, line := range f.Lines {
		for _, part := range Block(line, cardColumns) {
			lines = append(lines, strings.TrimRight(bar+part, " "))
		}
	}
	return lines
}

// Table writes rows to stdout under a header, in columns as wide as their content. Every cell but a row's last is
// cut to cellColumns; the last to lastColumns.
func (t *Terminal) Table(header []string, rows [][]string) { t.table(header, rows, 40, 80) }

// WholeTable is Table without cutting, for auditors.
func (t *Terminal) WholeTable(header []string, rows [][]string) {
	t.table(header, rows, math.MaxInt32, math.MaxInt32)
}

func (t *Terminal) table(header []string, rows [][]string, cellColumns, lastColumns int) {
	cut := make([][]string, 0, len(rows)+1)
	for _, row := range append([][]string{header}, rows...) {
		cells := make([]string, len(row))
		for i, cell := range row {
			limit := cellColumns
			if i == len(row)-1 {
				limit = lastColumns
			}
			cells[i] = Brief(cell, limit)
		}
		cut = append(cut, cells)
	}
	io.WriteString(t.out, align(cut))
}

func align(rows [][]string) string {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], width(cell))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			if i == len(row)-1 {
				b.WriteString(strings.TrimRight(cell, " ") + "\n")
				continue
			}
			b.WriteString(pad(cell, widths[i]) + "  ")
		}
	}
	return b.String()
}

func pad(safe string, columns int) string {
	return safe + strings.Repeat(" ", max(0, columns-width(safe)))
}
