package term

import (
	"strings"
)

// quiet is how many modules of light a picture needs around it, so that cameras find it.
const quiet = 4

// Picture draws a square of dark and light modules on /dev/tty, and the lines below it: for what a camera reads from
// the screen and no file should hold. Without modules it writes only the lines. It is ErrNoInput when nobody looks.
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

// paintRow draws two rows of modules in one line: light is white where colours are shown, and a block where they are
// not.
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
