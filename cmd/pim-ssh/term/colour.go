package term

import "github.com/jedib0t/go-pretty/v6/text"

// Tone selects a colour by its meaning. The text must also be clear without colour.
type Tone int

// The tones. The zero value has no colour.
const (
	Normal  Tone = iota
	Bold         // text that the user should read first
	Good         // success, or a state such as active, ready or verified
	Waiting      // pending, or needs attention
	Danger       // denied, failed, or access as root
	Faint        // ended, or of little interest
)

func (t Tone) colours() text.Colors {
	switch t {
	case Bold:
		return text.Colors{text.Bold}
	case Good:
		return text.Colors{text.FgGreen}
	case Waiting:
		return text.Colors{text.FgYellow}
	case Danger:
		return text.Colors{text.Bold, text.FgRed}
	case Faint:
		return text.Colors{text.Faint}
	}
	return nil
}

func (t Tone) paint(safe string, colour bool) string {
	if !colour || t == Normal || safe == "" {
		return safe
	}
	return text.Escape(safe, t.colours().EscapeSeq())
}

// Colour reports whether to use colour: on a terminal, unless NO_COLOR is set to anything or TERM is dumb.
func Colour(isTerminal bool, getenv func(string) string) bool {
	return isTerminal && getenv("NO_COLOR") == "" && getenv("TERM") != "dumb"
}
