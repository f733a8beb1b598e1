package wire

import (
	"fmt"
	"strings"
	"unicode"

	"pim-ssh/broker/lib/text"
)

// CommandLine quotes a command for a shell, in one line. Two different commands never give the same line. Control
// characters are escaped as in $'…'.
func CommandLine(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = quote(word)
	}
	return strings.Join(quoted, " ")
}

func quote(word string) string {
	if !strings.ContainsFunc(word, unicode.IsControl) {
		return text.ShellLine(word)
	}

	var b strings.Builder
	b.WriteString("$'")
	for _, r := range word {
		switch {
		case r == '\'' || r == '\\':
			b.WriteString(`\` + string(r))
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case unicode.IsControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String() + "'"
}
