package term

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	pretty "github.com/jedib0t/go-pretty/v6/text"

	"pim-ssh/broker/lib/text"
)

// marksInARow is how many combining marks may follow one letter; more of them pile up over neighbouring lines.
const marksInARow = 2

// Escape makes any text safe to print on one line of a terminal. It replaces whatever could hide or move text with an
// escape sequence such as \x1b or \u202e. That covers control characters (including newlines), bidirectional overrides,
// invisible runes, unusual spaces, private and unassigned code points, long runs of combining marks, and invalid UTF-8.
//
// Backslashes are doubled, so that the input cannot imitate an escape sequence. Escaping the result again is safe.
func Escape(text string) string {
	var b strings.Builder
	// Count consecutive combining marks, such as accents. Start at the limit, so that a mark at the very start of the
	// text is escaped. It would otherwise attach to whatever was printed before.
	marks := marksInARow
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size <= 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
			marks = marksInARow
		case unicode.Is(unicode.M, r) && visible(r):
			if marks >= marksInARow {
				writeEscaped(&b, r)
				break
			}
			marks++
			b.WriteRune(r)
		case visible(r) && r != '\\':
			b.WriteRune(r)
			marks = 0
		default:
			writeEscaped(&b, r)
			marks = marksInARow
		}
		text = text[size:]
	}
	return b.String()
}

// visible reports whether r prints as a visible character, without affecting the position of other text.
func visible(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return r >= 0x20 && r < 0x7f
	case r == '\u2800': // braille blank
		return false
	case unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector):
		return false
	}
	// IsPrint rejects control, format, private-use and surrogate runes, line and paragraph separators, and unusual
	// spaces.
	return unicode.IsPrint(r)
}

func writeEscaped(b *strings.Builder, r rune) {
	switch {
	case r == '\\':
		b.WriteString(`\\`)
	case r == '\n':
		b.WriteString(`\n`)
	case r == '\r':
		b.WriteString(`\r`)
	case r == '\t':
		b.WriteString(`\t`)
	case r < utf8.RuneSelf:
		fmt.Fprintf(b, `\x%02x`, r)
	case r < 0x10000:
		fmt.Fprintf(b, `\u%04x`, r)
	default:
		fmt.Fprintf(b, `\U%08x`, r)
	}
}

var speltOut = text.LazyRegexp(`(\\+)(x[0-9a-f]{2}|u[0-9a-f]{4}|U[0-9a-f]{8}|\pC)`)

// Text is Exact for prose, such as a reason. It doubles only the backslashes that could be mistaken for an escaped character.
func Text(prose string) string { return Exact(speltOut().ReplaceAllString(prose, `$1$1$2`)) }

// Brief escapes text and truncates it to the given width. Truncated text ends in "…".
func Brief(text string, columns int) string { return pretty.Snip(Escape(text), columns, "…") }

// BriefText is like Brief, but escapes as Text does.
func BriefText(text string, columns int) string { return pretty.Snip(Text(text), columns, "…") }

// Block escapes text as Text does, and wraps it to the given width. It never truncates, so that an approver sees all of the text.
func Block(text string, columns int) []string {
	safe := Text(text)
	var lines []string
	for len(safe) > 0 {
		cut := fit(safe, columns)
		if cut < len(safe) {
			if at := strings.LastIndexByte(safe[:cut], ' '); at > 0 {
				cut = at + 1
			}
		}
		lines = append(lines, safe[:cut])
		safe = safe[cut:]
	}
	return lines
}

// fit returns the length in bytes of the longest prefix of safe that fits in columns. It includes at least one rune.
func fit(safe string, columns int) int {
	used := 0
	for i, r := range safe {
		used += RuneWidth(r)
		if used > columns && i > 0 {
			return i
		}
	}
	return len(safe)
}

// Widths must not depend on the locale, or recordings and piped tables would look different to different users.
func init() { pretty.OverrideRuneWidthEastAsianWidth(false) }

// width returns how many columns escaped text takes. Colours take none.
func width(safe string) int { return pretty.StringWidthWithoutEscSequences(safe) }

// RuneWidth returns how many columns a visible rune takes: 0, 1 or 2.
func RuneWidth(r rune) int { return pretty.RuneWidth(r) }

// escapeJSON replaces invisible runes in encoded JSON with \uXXXX, so that it is safe to print. Such runes can only
// occur inside strings, so the decoded value does not change.
func escapeJSON(encoded []byte) []byte {
	var b strings.Builder
	for _, r := range string(encoded) {
		switch {
		case r < 0x7f || visible(r):
			b.WriteRune(r)
		case r < 0x10000:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, high, low)
		}
	}
	return []byte(b.String())
}
