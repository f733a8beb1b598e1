package term

import (
	"strings"
)

// quiet is the width of the blank border (the "quiet zone") that scanners need around a QR code. Its unit is one square
// of the code.
const quiet = 4

// Picture draws a QR code with some lines of text below it. dark[row][column] is true for each dark square; if dark is
// empty, only the text is shown.
//
// The output goes to /dev/tty, because it contains a secret that must not be redirected to a file. Picture returns
// ErrNoInput if prompts are not possible.
func (t *Terminal) Picture(dark [][]bool, below ...string) error {
	if t.opt.NoInput {
		return ErrNoInput
	}
	var b strings.Builder
	for row := -quiet; len(dark) > 0 && row < len(dark)+quiet; row += 2 {
		b.WriteString(t.paintRow(dark, row) + "\n")
	}
	for _, line := range below {
		b.WriteString(Escape(line) + "\n")
	}
	return writeTTY(b.String())
}

// paintRow draws two rows of a QR code as one line of text, using block characters for the light squares. If colour is
// enabled, it forces white on black.
func (t *Terminal) paintRow(dark [][]bool, row int) string {
	var b strings.Builder
	for column := -quiet; column < len(dark)+quiet; column++ {
		upper := light(dark, row, column)
		lower := light(dark, row+1, column)
		switch {
		case upper && lower:
			b.WriteRune('█')
		case upper:
			b.WriteRune('▀')
		case lower:
			b.WriteRune('▄')
		default:
			b.WriteByte(' ')
		}
	}

	if !t.opt.Colour {
		return b.String()
	}
	return "\x1b[97;40m" + b.String() + "\x1b[0m"
}

func light(dark [][]bool, row, column int) bool {
	inside := row >= 0 && row < len(dark) && column >= 0 && column < len(dark)
	return !inside || !dark[row][column]
}
