package text

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"pim-ssh/broker/lib/lists"
)

// Shorten cuts text to at most a number of bytes, between two characters, and marks the cut with an ellipsis.
func Shorten(text string, most int) string {
	const more = "…"
	if len(text) <= most {
		return text
	}
	cut := most - len(more)
	for cut > 0 && !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + more
}

// Printable replaces every control or other non-printable character with a space, so that untrusted text is safe to
// show on a terminal.
func Printable(text string) string {
	return strings.Map(func(c rune) rune {
		if !unicode.IsPrint(c) || c == utf8.RuneError {
			return ' '
		}
		return c
	}, text)
}

// MaxCommandLine is the longest result of CommandLine in bytes.
const MaxCommandLine = 2048

// CommandLine joins the words of a command into one line. It quotes every word that has other than plain characters,
// so that two different commands never look the same.
func CommandLine(words []string) string {
	var b strings.Builder
	for i, word := range words {
		if i > 0 {
			b.WriteByte(' ')
		}
		if b.Len() > MaxCommandLine {
			break
		}
		if plainWord(word) {
			b.WriteString(word)
		} else {
			b.WriteString(strconv.Quote(word[:min(len(word), 2*MaxCommandLine)]))
		}
	}
	return Shorten(b.String(), MaxCommandLine)
}

func plainWord(word string) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%+=:,./_-"
	return word != "" && strings.Trim(word, plain) == ""
}

// Labels returns a host's or selector's labels as they are typed, such as tier=web, sorted by name. Refusals in the audit
// log contain them, so the format must not change.
func Labels(labels map[string]string) (pairs []string) {
	for _, name := range lists.SortedKeys(labels) {
		pairs = append(pairs, name+"="+labels[name])
	}
	return pairs
}
