package term

import (
	"math"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
)

const (
	columnGap = "  "
	// When a table is shrunk to fit the terminal, no column is narrowed to fewer than minColumn characters.
	minColumn = 6
	// In a pipe, cells are cut at these widths. Scripts depend on that layout.
	pipeColumn, pipeLastColumn = 40, 80
)

// Cell is a value in a table. It can also be an argument of Result, Info and Warn.
type Cell struct {
	Text       string
	OnTerminal string // shown instead of Text on a terminal, if set
	Tone       Tone
}

// Cells returns plain cells.
func Cells(texts ...string) []Cell {
	cells := make([]Cell, len(texts))
	for i, text := range texts {
		cells[i].Text = text
	}
	return cells
}

func (t *Terminal) textOf(c Cell) string {
	if t.opt.Columns > 0 && c.OnTerminal != "" {
		return c.OnTerminal
	}
	return c.Text
}

// Table is rows under a header. On a terminal it is made to fit the width: optional columns are left out, and then the
// widest columns are narrowed. The first column, which identifies a row, is never narrowed.
type Table struct {
	Header   []string
	Rows     [][]Cell
	Optional []string // headers of columns that a narrow terminal may leave out, the least important first
	Whole    bool     // never cut a cell: wrap it on a terminal, and print all of it to a pipe
}

// Table prints rows of plain text.
func (t *Terminal) Table(header []string, rows [][]string) {
	t.PrintTable(plainTable(header, rows, false))
}

// WholeTable is like Table, but never truncates a cell. It is meant for auditors.
func (t *Terminal) WholeTable(header []string, rows [][]string) {
	t.PrintTable(plainTable(header, rows, true))
}

func plainTable(header []string, rows [][]string, whole bool) Table {
	plain := Table{Header: header, Whole: whole}
	for _, row := range rows {
		plain.Rows = append(plain.Rows, Cells(row...))
	}
	return plain
}

// PrintTable writes a table to stdout.
func (t *Terminal) PrintTable(tab Table) {
	header := Cells(tab.Header...)
	for i := range header {
		header[i].Tone = Bold
	}
	rows := slices.Concat([][]Cell{header}, tab.Rows)
	widths := t.columnWidths(tab, rows)

	w := table.NewWriter()
	w.SetStyle(table.Style{Box: table.BoxStyle{MiddleVertical: columnGap}, Options: table.Options{SeparateColumns: true}})
	w.SuppressTrailingSpaces()
	for _, row := range rows {
		var shown table.Row
		for i, cell := range row {
			if widths[i] > 0 {
				shown = append(shown, t.fittedCell(cell, widths[i], tab.Whole))
			}
		}
		w.AppendRow(shown)
	}
	t.print(t.out, w.Render()+"\n")
}

func (t *Terminal) fittedCell(cell Cell, columns int, whole bool) string {
	lines := []string{BriefText(t.textOf(cell), columns)}
	if whole {
		lines = wrapSudo(t.textOf(cell), columns, `\`, Block)
	}
	for i, line := range lines {
		lines[i] = cell.Tone.paint(line, t.opt.ColourResults)
	}
	return strings.Join(lines, "\n")
}

// columnWidths returns the maximum width of each column. A column that is left out has width 0.
func (t *Terminal) columnWidths(tab Table, rows [][]Cell) []int {
	if t.opt.Columns == 0 {
		if tab.Whole {
			return slices.Repeat([]int{math.MaxInt32}, len(tab.Header))
		}
		return append(slices.Repeat([]int{pipeColumn}, len(tab.Header)-1), pipeLastColumn)
	}

	widths := make([]int, len(tab.Header))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], min(width(Text(t.textOf(cell))), t.opt.Columns), 1)
		}
	}

	for _, optional := range tab.Optional {
		if at := slices.Index(tab.Header, optional); at > 0 && totalWidth(widths) > t.opt.Columns {
			widths[at] = 0
		}
	}

	for len(widths) > 1 && totalWidth(widths) > t.opt.Columns {
		rest := widths[1:]
		widest := slices.Index(rest, slices.Max(rest))
		if rest[widest] <= minColumn {
			break
		}
		rest[widest]--
	}
	return widths
}

func totalWidth(widths []int) int {
	total := -len(columnGap)
	for _, w := range widths {
		if w > 0 {
			total += w + len(columnGap)
		}
	}
	return total
}
