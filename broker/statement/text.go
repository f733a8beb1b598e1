package statement

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// printable is ASCII without space and control characters.
const printable = lower + digits + "ABCDEFGHIJKLMNOPQRSTUVWXYZ" + "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"

// CheckText checks text that users write: valid UTF-8 of at most limit bytes without control characters, newline and
// escape included. It accepts bidirectional marks; programs escape them when they display text.
func CheckText(s string, limit int) error {
	if len(s) > limit {
		return fmt.Errorf("%d bytes is over the limit of %d", len(s), limit)
	}
	if !utf8.ValidString(s) {
		return fmt.Errorf("%.40q is not valid UTF-8", s)
	}
	if i := strings.IndexFunc(s, unicode.IsControl); i >= 0 {
		return fmt.Errorf("%.40q has a control character at byte %d: write it on one line", s, i)
	}
	return nil
}
