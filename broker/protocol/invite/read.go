package invite

import (
	"io"
	"slices"
	"strings"
	"unicode"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/protocol/refusal"
)

// Words splits pasted text at white space, and at the quotes and backticks that mail and chat put around a join code.
func Words(pasted string) []string {
	return strings.FieldsFunc(pasted, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("'\"`‘’“”", r) })
}

// HasJoinCode reports whether pasted text contains a word that looks like a join code.
func HasJoinCode(pasted string) bool { return slices.ContainsFunc(Words(pasted), IsJoinCode) }

// Read parses a join code from a command's argument, or from standard input if the argument is "-". The text may be the
// whole printed command that contains the code; its flags are ignored.
func Read(argument string, stdin io.Reader) (Line, error) {
	if argument == "-" {
		data, err := bounded.Read(stdin, bounded.MaxFile)
		if err != nil {
			return Line{}, refusal.Refusef(refusal.Invalid, "", "cannot read the join code from standard input: %w", err)
		}
		argument = string(data)
	}

	words := Words(argument)
	words = words[max(0, slices.IndexFunc(words, IsJoinCode)):]
	if flag := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "--") }); flag >= 0 {
		words = words[:flag]
	}
	return Parse(strings.Join(words, ""))
}
