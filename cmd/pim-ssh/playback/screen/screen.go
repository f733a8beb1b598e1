package screen

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"pim-ssh/cmd/pim-ssh/term"
)

// Margin is the prefix of each line of a recording's output.
const Margin = "| "

// Screen plays a recorded terminal on a real one, starting at the real cursor's line. Each write restores the real
// terminal's modes and colours, so the terminal stays usable if this program is killed.
type Screen struct {
	out  io.Writer
	size func() (columns, rows int) // returns the size of the real terminal
	grid grid

	finished []string // lines that will not change any more, and that Draw has not written
	drawn    []string // the lines above the real cursor that the next Draw may replace
	err      error
}

// New returns an empty screen of 80 columns and 24 rows. size must return the size of the real terminal.
func New(out io.Writer, size func() (columns, rows int)) *Screen {
	s := &Screen{out: out, size: size}
	s.grid.finish = s.finish
	s.grid.resize(80, 24)
	return s
}

// Resize changes the size of the recorded terminal.
func (s *Screen) Resize(columns, rows int) { s.grid.resize(columns, rows) }

// Take interprets a program's output. The result may not appear until the next Draw.
func (s *Screen) Take(data []byte) { s.grid.parser.write(data, &s.grid) }

// maxFinished is how many finished lines are buffered before they are written without waiting for Draw.
const maxFinished = 1000

func (s *Screen) finish(r row) {
	s.finished = append(s.finished, s.linesOf(r)...)
	if len(s.finished) >= maxFinished {
		s.replace(nil)
	}
}

// Draw shows the screen as it is now. If it is taller than the real terminal, Draw shows the part that contains the
// cursor.
func (s *Screen) Draw() error {
	var lines []string
	cursor := 0
	for y, r := range s.grid.rows[:used(s.grid.rows)] {
		lines = append(lines, s.linesOf(r)...)
		if y <= s.grid.at.y {
			cursor = len(lines)
		}
	}

	_, rows := s.size()
	room := max(rows-1, 1)
	first := max(0, cursor-room)
	s.replace(lines[first:min(first+room, len(lines))])
	return s.err
}

// Flush draws the screen's final contents and leaves them on the real terminal, so that the caller can print below
// them. Any further playback starts on a new, empty screen.
func (s *Screen) Flush() error {
	s.grid.parser.end(&s.grid)
	s.grid.reset(s.grid.columns, len(s.grid.rows))
	return s.Draw()
}

// replace redraws the output. It overwrites the lines in s.drawn with s.finished, followed by live, the lines that may
// still change.
//
// It turns off the terminal's line wrapping while it writes. The terminal may consider a line wider than we do, and the
// wrapped part would then lack the Margin prefix.
func (s *Screen) replace(live []string) {
	lines := append(s.finished, live...)
	same := 0
	for same < min(len(lines), len(s.drawn)) && lines[same] == s.drawn[same] {
		same++
	}

	var b strings.Builder
	if up := len(s.drawn) - same; up > 0 {
		fmt.Fprintf(&b, "\x1b[%dA", up)
	}
	for i := same; i < len(lines); i++ {
		if i >= len(s.drawn) || lines[i] != s.drawn[i] {
			b.WriteString("\r\x1b[K" + Margin + lines[i])
		}
		b.WriteString("\r\n")
	}
	if len(lines) < len(s.drawn) {
		b.WriteString("\r\x1b[J")
	}

	s.finished = nil
	s.drawn = live
	if b.Len() > 0 && s.err == nil {
		_, s.err = io.WriteString(s.out, "\x1b[?7l"+b.String()+"\x1b[?7h")
	}
}

// linesOf renders a row as text. It wraps the row so that each line, with the Margin prefix, fits the real terminal.
func (s *Screen) linesOf(r row) (lines []string) {
	columns, _ := s.size()
	var b strings.Builder
	var current style
	restyle := func(to style) {
		if to != current {
			current = to
			b.WriteString(to.sequence())
		}
	}

	filled := 0
	isWide := false
	for _, c := range r.trimmed() {
		if c.r == rightHalf && isWide {
			isWide = false
			continue
		}
		shown := cmp.Or(max(c.r, 0), ' ')
		width := term.RuneWidth(shown)
		filled += width
		if filled > max(columns-len(Margin), 2) {
			restyle(style{})
			lines = append(lines, b.String())
			filled = width
			b.Reset()
		}
		restyle(c.style)
		b.WriteRune(shown)
		if c.mark != 0 {
			b.WriteRune(c.mark)
		}
		isWide = width == 2
	}

	restyle(style{})
	return append(lines, b.String())
}
