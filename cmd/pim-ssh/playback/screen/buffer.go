package screen

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"pim-ssh/cmd/pim-ssh/term"
)

// Span is a run of visible runes with the same style.
type Span struct {
	Text string `json:"t"`
	// Classes holds CSS classes from a fixed set: bold, faint, italic, underlined, struck, fg0 to fg15, and bg0 to
	// bg15.
	Classes string `json:"c,omitzero"`
}

// Buffer emulates a recorded terminal for a web page. It has no scrollback.
type Buffer struct{ grid grid }

// NewBuffer returns an empty terminal.
func NewBuffer(columns, rows int) *Buffer {
	b := &Buffer{}
	b.grid.finish = func(row) {}
	b.grid.resize(columns, rows)
	return b
}

// Resize changes the terminal's size.
func (b *Buffer) Resize(columns, rows int) { b.grid.resize(columns, rows) }

// Take interprets a program's output and updates the terminal.
func (b *Buffer) Take(data []byte) { b.grid.parser.write(data, &b.grid) }

// Clear empties the terminal, and discards any unfinished escape sequence.
func (b *Buffer) Clear() { *b = *NewBuffer(b.grid.columns, len(b.grid.rows)) }

// Rows returns what the terminal shows now.
func (b *Buffer) Rows() [][]Span {
	rows := make([][]Span, len(b.grid.rows))
	for y, r := range b.grid.rows {
		rows[y] = r.trimmed().spans()
	}
	return rows
}

func (r row) spans() (spans []Span) {
	var text strings.Builder
	isWide := false
	for x, c := range r {
		if c.r != rightHalf || !isWide {
			text.WriteRune(cmp.Or(max(c.r, 0), ' '))
			if c.mark != 0 {
				text.WriteRune(c.mark)
			}
		}
		isWide = c.r > 0 && term.RuneWidth(c.r) == 2
		if x == len(r)-1 || r[x+1].style != c.style {
			spans = append(spans, Span{text.String(), c.style.classes()})
			text.Reset()
		}
	}
	return spans
}

// The default background and foreground colours.
const (
	black = 0
	white = 7
)

// classes returns the style's CSS classes. It never gives text the colour of its background, which would hide it.
func (s style) classes() string {
	var words []string
	for n, word := range [...]string{1: "bold", 2: "faint", 3: "italic", 4: "underlined", 9: "struck"} {
		if word != "" && s.attributes&(1<<n) != 0 {
			words = append(words, word)
		}
	}

	fg := nearest(s.foreground, white)
	bg := nearest(s.background, black)
	if s.attributes&(1<<7) != 0 {
		fg, bg = bg, fg
	}
	if fg == bg {
		fg = black
		if bg == black {
			fg = 8
		}
	}

	if fg != white {
		words = append(words, "fg"+strconv.Itoa(fg))
	}
	if bg != black {
		words = append(words, "bg"+strconv.Itoa(bg))
	}
	return strings.Join(words, " ")
}

// nearest maps a colour, given as escape sequence parameters such as "38;5;208", to the closest of the 16 basic
// colours. If params is empty, it returns the default colour in the "none" argument.
func nearest(params string, none int) int {
	var n []int
	for param := range strings.FieldsFuncSeq(params, func(r rune) bool { return r == ';' }) {
		number, _ := strconv.Atoi(param) // style.with writes only valid numbers
		n = append(n, number)
	}

	switch {
	case len(n) == 0:
		return none
	case len(n) == 1:
		return n[0]%10 + n[0]/90*8
	case len(n) == 5:
		return nearestTo(n[2], n[3], n[4])
	case n[2] < 16:
		return n[2]
	case n[2] < 232: // the 6x6x6 cube of the 256-colour palette
		return nearestTo((n[2]-16)/36*51, (n[2]-16)/6%6*51, (n[2]-16)%6*51)
	}
	grey := 8 + 10*(n[2]-232)
	return nearestTo(grey, grey, grey)
}

func nearestTo(red, green, blue int) (colour int) {
	least := math.MaxInt
	for c := range 16 {
		distance := 0
		for bit, level := range [...]int{red, green, blue} {
			off := level - (c>>bit&1*170 + c/8*85)
			distance += off * off
		}
		if distance < least {
			colour = c
			least = distance
		}
	}
	return colour
}
