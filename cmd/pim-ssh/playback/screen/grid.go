package screen

import (
	"slices"
	"strings"

	"pim-ssh/cmd/pim-ssh/term"
)

// The maximum screen size. A recording of a larger terminal is played at this size.
const (
	MaxColumns = 500
	MaxRows    = 200
)

// cell is one column of a row. The zero cell is blank.
type cell struct {
	r, mark rune // r is the character, or rightHalf in the second column of a wide character. mark is its combining mark, if any.
	style   style
}

const rightHalf = -1

func (c cell) isBlank() bool {
	const reversed = 1 << 7
	return (c.r == 0 || c.r == ' ') && c.mark == 0 && c.style.background == "" && c.style.attributes&reversed == 0
}

// row holds a row's cells, up to the last one that was written.
type row []cell

type position struct{ x, y int }

// grid is a terminal in memory.
type grid struct {
	parser      parser
	columns     int
	rows        []row
	main        []row    // the saved main screen while the alternate screen is active; otherwise nil
	at, saved   position // current and saved cursor; at.x equals columns after writing the last column
	top, bottom int      // first and last row of the scrolling region
	style       style
	finish      func(row) // called with each row that leaves the main screen
}

// reset empties the screen and sets its size. It first passes the existing rows to the s.finish callback.
func (s *grid) reset(columns, rows int) {
	if s.main != nil {
		s.finishRows(s.main)
	}
	s.finishRows(s.rows)
	*s = grid{parser: s.parser, finish: s.finish}
	s.resize(columns, rows)
}

func (s *grid) finishRows(rows []row) {
	for _, r := range rows[:used(rows)] {
		s.finish(r)
	}
}

// used returns the number of rows, not counting blank rows at the end.
func used(rows []row) int {
	for len(rows) > 0 && len(rows[len(rows)-1].trimmed()) == 0 {
		rows = rows[:len(rows)-1]
	}
	return len(rows)
}

func (r row) trimmed() row {
	for len(r) > 0 && r[len(r)-1].isBlank() {
		r = r[:len(r)-1]
	}
	return r
}

func (s *grid) resize(columns, rows int) {
	s.columns = min(max(columns, 2), MaxColumns)
	rows = min(max(rows, 1), MaxRows)

	for len(s.rows) > rows {
		if s.at.y < rows && used(s.rows) <= rows {
			s.rows = s.rows[:rows]
			break
		}
		s.finish(s.rows[0])
		s.rows = s.rows[1:]
		s.at.y = s.at.y - 1
	}

	s.rows = append(s.rows, make([]row, rows-len(s.rows))...)
	s.top = 0
	s.bottom = rows - 1
	s.move(s.at.x, s.at.y)
}

func (s *grid) move(x, y int) {
	s.at = position{min(max(x, 0), s.columns-1), min(max(y, 0), len(s.rows)-1)}
}

func (s *grid) payload(string) {}

func (s *grid) print(r rune) {
	width := term.RuneWidth(r)
	if width == 0 {
		if line := s.rows[s.at.y]; s.at.x > 0 && s.at.x <= len(line) {
			line[s.at.x-1].mark = r
		}
		return
	}

	if s.at.x+width > s.columns {
		s.at.x = 0
		s.lineFeed()
	}

	line := s.widened(s.at.x + width)
	line[s.at.x] = (cell{r: r, style: s.style})
	if width == 2 {
		line[s.at.x+1] = cell{r: rightHalf, style: s.style}
	}
	s.at.x += width
}

// widened pads the cursor's row to at least the given number of cells, and returns it.
func (s *grid) widened(cells int) row {
	s.rows[s.at.y] = append(s.rows[s.at.y], make(row, max(0, cells-len(s.rows[s.at.y])))...)
	return s.rows[s.at.y]
}

func (s *grid) lineFeed() {
	if s.at.y != s.bottom {
		s.move(s.at.x, s.at.y+1)
		return
	}
	s.scrollUp(1)
}

func (s *grid) scrollUp(n int) {
	if s.top == 0 && s.main == nil {
		for _, r := range s.rows[:min(n, s.bottom+1)] {
			s.finish(r)
		}
	}
	s.shiftRows(s.top, -n)
}

// shiftRows moves rows down by n, or up if n is negative. It affects the given row and those below it in the scrolling
// region.
func (s *grid) shiftRows(from, n int) {
	if from >= s.top && from <= s.bottom {
		shift(s.rows[from:s.bottom+1], n)
	}
}

// shift moves items n places towards the end, or towards the beginning if n is negative, and zeroes the vacated places.
func shift[T any](items []T, n int) {
	if n >= 0 {
		n = min(n, len(items))
		copy(items[n:], items)
		clear(items[:n])
		return
	}
	clear(items[copy(items, items[min(-n, len(items)):]):])
}

// control applies a control character or escape sequence. Together with moveCursor, it is the allowlist of what a
// recording may do. Everything else is ignored.
func (s *grid) control(c control) {
	x := min(s.at.x, s.columns-1)
	y := s.at.y
	n := c.number(0, 1)
	switch c.name {
	case "\n", "\v", "\f", "D":
		s.lineFeed()
	case "E":
		s.at.x = 0
		s.lineFeed()
	case "M":
		if y == s.top {
			s.shiftRows(y, 1)
		} else {
			s.move(x, y-1)
		}
	case "[m":
		s.style = s.style.with(c.params)
	case "[K":
		s.eraseRow(c.number(0, 0), x)
	case "[J":
		s.eraseScreen(c.number(0, 0), x)
	case "[X":
		clear(s.widened(s.columns)[x:min(x+n, s.columns)])
	case "[@":
		shift(s.widened(s.columns)[x:], n)
	case "[P":
		shift(s.widened(s.columns)[x:], -n)
	case "[L":
		s.shiftRows(y, n)
	case "[M":
		s.shiftRows(y, -n)
	case "[S":
		s.scrollUp(n)
	case "[T":
		s.shiftRows(s.top, n)
	case "[r":
		if bottom := min(c.number(1, MaxRows), len(s.rows)); n < bottom {
			s.top = n - 1
			s.bottom = bottom - 1
			s.at = position{}
		}
	case "[?h", "[?l":
		if switchesScreens(c) {
			s.switchScreens(c.name == "[?h")
		}
	case "c":
		s.reset(s.columns, len(s.rows))
	default:
		s.moveCursor(c, x, y, n)
	}
}

func (s *grid) moveCursor(c control, x, y, n int) {
	switch c.name {
	case "\r":
		s.move(0, y)
	case "\b":
		s.move(x-1, y)
	case "\t":
		s.move(x+8-x%8, y)
	case "[A":
		s.move(x, y-n)
	case "[B", "[e":
		s.move(x, y+n)
	case "[C", "[a":
		s.move(x+n, y)
	case "[D":
		s.move(x-n, y)
	case "[E":
		s.move(0, y+n)
	case "[F":
		s.move(0, y-n)
	case "[G", "[`":
		s.move(n-1, y)
	case "[d":
		s.move(x, n-1)
	case "[H", "[f":
		s.move(c.number(1, 1)-1, n-1)
	case "7", "[s":
		s.saved = s.at
	case "8", "[u":
		s.move(s.saved.x, s.saved.y)
	}
}

// The parameter of an erase sequence, which selects the part of the row or screen to erase.
const (
	afterCursor = iota
	beforeCursor
	whole
)

func (s *grid) eraseRow(part, x int) {
	switch line := s.rows[s.at.y]; part {
	case afterCursor:
		s.rows[s.at.y] = line[:min(x, len(line))]
	case beforeCursor:
		clear(line[:min(x+1, len(line))])
	case whole:
		s.rows[s.at.y] = nil
	}
}

// eraseScreen erases part or all of the screen. Before it clears the whole main screen, it emits the rows through
// s.finish so that they are not lost.
func (s *grid) eraseScreen(part, x int) {
	switch {
	case part == whole || (part == afterCursor && s.at == position{}):
		if s.main == nil {
			s.finishRows(s.rows)
		}
		clear(s.rows)
	case part == afterCursor:
		clear(s.rows[s.at.y+1:])
	case part == beforeCursor:
		clear(s.rows[:s.at.y])
	}
	s.eraseRow(part, x)
}

func switchesScreens(c control) bool {
	return slices.ContainsFunc(strings.Split(c.params, ";"), func(mode string) bool {
		return mode == "47" || mode == "1047" || mode == "1049"
	})
}

func (s *grid) switchScreens(toOther bool) {
	switch rows := len(s.rows); {
	case toOther && s.main == nil:
		s.main = s.rows
		s.rows = make([]row, rows)
		s.saved = s.at
	case !toOther && s.main != nil:
		s.rows = s.main
		s.main = nil
		s.at = s.saved
		s.resize(s.columns, rows)
	}
}
