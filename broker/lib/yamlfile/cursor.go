package yamlfile

import (
	"strings"
	"unicode/utf8"
)

// cursor finds offsets in a text, because the parser reports only the line and column at which a value begins. It never
// moves backwards, so that all values of a file are found in one pass.
type cursor struct {
	text   string
	at     Place
	offset int
}

func (r *Reader) newCursor() *cursor { return &cursor{text: r.Source, at: Start} }

// moveTo advances to a place, and returns its offset.
func (c *cursor) moveTo(to Place) int {
	for c.offset < len(c.text) && (c.at.Line < to.Line || (c.at.Line == to.Line && c.at.Column < to.Column)) {
		c.step()
	}
	return c.offset
}

// advance moves to an offset.
func (c *cursor) advance(to int) {
	for c.offset < min(to, len(c.text)) {
		c.step()
	}
}

func (c *cursor) step() {
	char, size := utf8.DecodeRuneInString(c.text[c.offset:])
	c.offset += size
	c.at.Column++
	if char == '\n' {
		c.at = Place{c.at.Line + 1, 1}
	}
}

func (c *cursor) rest() string { return c.text[c.offset:] }

// isAt reports whether the next character is one of chars.
func (c *cursor) isAt(chars string) bool {
	return c.offset < len(c.text) && strings.IndexByte(chars, c.text[c.offset]) >= 0
}

// skipUntil moves to the next of chars.
func (c *cursor) skipUntil(chars string) {
	for c.offset < len(c.text) && !c.isAt(chars) {
		c.step()
	}
}

// skipSpace moves past white space, comments and commas.
func (c *cursor) skipSpace() {
	for c.isAt(" \t\n,#") {
		if c.isAt("#") {
			c.skipUntil("\n")
		} else {
			c.step()
		}
	}
}

// skipMark moves past the next character that skipSpace stops at, if it is one of chars. Otherwise it stays.
func (c *cursor) skipMark(chars string) bool {
	ahead := *c
	ahead.skipSpace()
	if !ahead.isAt(chars) {
		return false
	}
	ahead.step()
	*c = ahead
	return true
}

// skipQuoted moves from an opening quote past the closing one.
func (c *cursor) skipQuoted() {
	s := c.rest()
	i := 1
	for ; i < len(s); i++ {
		if (s[0] == '"' && s[i] == '\\') || (s[0] == '\'' && strings.HasPrefix(s[i:], "''")) {
			i++
		} else if s[i] == s[0] {
			break
		}
	}
	c.advance(c.offset + i + 1)
}

// skipWords moves past unquoted text, which is written as its value apart from white space.
func (c *cursor) skipWords(value string) {
	for word := range strings.FieldsFuncSeq(value, func(c rune) bool { return c == ' ' || c == '\t' || c == '\n' }) {
		c.advance(c.offset + strings.Index(c.rest(), word) + len(word))
	}
}
