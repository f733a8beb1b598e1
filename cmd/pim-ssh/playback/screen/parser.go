package screen

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// handler receives the runes and sequences that a parser recognises.
type handler interface {
	print(r rune)        // a visible rune
	control(c control)   // a control character or escape sequence
	payload(text string) // the text of an invisible sequence, such as a window title
}

// control is a control character or an escape sequence.
type control struct {
	// Name is the control character itself, such as "\r", or the sequence without its ESC and parameters. For example,
	// ESC [ 2 K has the name "[K".
	name   string
	params string
}

// number returns parameter i, capped at MaxColumns, or the given default if the parameter is missing or 0.
func (c control) number(i, otherwise int) int {
	for text := range strings.SplitSeq(c.params, ";") {
		i--
		if i < 0 {
			if n, _ := strconv.ParseUint(text, 10, 16); n > 0 { // on overflow, ParseUint returns the maximum
				return min(int(n), MaxColumns)
			}
			break
		}
	}
	return otherwise
}

type state int

const (
	inText state = iota
	inEscape
	inSequence // after ESC [
	inPayload  // after ESC ], ESC P and the like
)

// Length limits for one sequence, in bytes. Anything beyond them is treated as text, so that an unterminated sequence
// cannot hide the output after it.
const (
	maxSequence = 128
	maxPayload  = 4096
)

// parser splits a stream into text and controls. Runes and sequences may span several writes.
type parser struct {
	state   state
	partial []byte // the bytes of an incomplete rune
	held    []byte // the bytes of the current sequence so far
	last    rune   // the last rune printed
}

func (p *parser) write(data []byte, h handler) {
	if len(p.partial) > 0 {
		data = append(p.partial, data...)
		p.partial = nil
	}
	for len(data) > 0 {
		if !utf8.FullRune(data) {
			p.partial = append(p.partial, data...)
			return
		}
		r, size := utf8.DecodeRune(data)
		p.take(r, h)
		data = data[size:]
	}
}

// end abandons any unfinished sequence or rune.
func (p *parser) end(h handler) {
	p.begin(inText, h)
	if len(p.partial) > 0 {
		p.partial = nil
		h.print(utf8.RuneError)
	}
}

func (p *parser) begin(s state, h handler) {
	if p.state == inPayload && len(p.held) > 0 {
		h.payload(string(p.held))
	}
	p.state = s
	p.held = p.held[:0]
}

func (p *parser) take(r rune, h handler) {
	switch {
	case r == '\x1b':
		p.begin(inEscape, h)
	case r < ' ' || r == '\x7f':
		if p.state == inPayload || r == '\n' || r == '\x18' || r == '\x1a' {
			p.begin(inText, h)
		}
		h.control(control{name: string(r)})
	case p.state == inPayload && len(p.held) < maxPayload:
		if r, isShown := visible(r); isShown {
			p.held = utf8.AppendRune(p.held, r)
		}
	case p.state == inEscape && r < utf8.RuneSelf && len(p.held) < maxSequence:
		p.takeEscape(byte(r), h)
	case p.state == inSequence && r < utf8.RuneSelf && len(p.held) < maxSequence:
		p.takeSequence(byte(r), h)
	default:
		p.begin(inText, h)
		if r, isShown := visible(r); isShown {
			p.last = r
			h.print(r)
		}
	}
}

func (p *parser) takeEscape(b byte, h handler) {
	switch {
	case b < '0':
		p.held = append(p.held, b)
	case len(p.held) > 0:
		p.begin(inText, h)
	case b == '[':
		p.begin(inSequence, h)
	case strings.IndexByte("]PX^_k", b) >= 0:
		p.begin(inPayload, h)
	default:
		p.begin(inText, h)
		h.control(control{name: string(b)})
	}
}

func (p *parser) takeSequence(b byte, h handler) {
	if b < '@' {
		p.held = append(p.held, b)
		return
	}

	params, isPrivate := strings.CutPrefix(string(p.held), "?")
	p.begin(inText, h)
	switch c := (control{"[" + string(b), params}); {
	case strings.Trim(params, "0123456789;:") != "":
	case isPrivate:
		h.control(control{"[?" + string(b), params})
	case b == 'b' && p.last != 0: // REP: repeat the previous rune
		for range c.number(0, 1) {
			h.print(p.last)
		}
	default:
		h.control(c)
	}
}

// visible returns the rune to display for r. Zero-width formatting runes, which can reverse the direction of text, are
// not shown.
func visible(r rune) (_ rune, isShown bool) {
	switch {
	case r < utf8.RuneSelf:
		return r, true
	case unicode.In(r, unicode.Cf, unicode.Variation_Selector):
		return 0, false
	case unicode.Is(unicode.Zs, r):
		return ' ', true
	case !unicode.IsPrint(r) || unicode.Is(unicode.Other_Default_Ignorable_Code_Point, r):
		return utf8.RuneError, true
	}
	return r, true
}
