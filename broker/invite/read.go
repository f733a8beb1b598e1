package invite

import (
	"io"
	"slices"
	"strings"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/refusal"
)

// Read parses a command's argument, which is a line or "-" for standard input. That input may be the whole command in
// which the line was printed; its flags are ignored.
func Read(argument string, stdin io.Reader) (Line, error) {
	if argument != "-" {
		return Parse(argument)
	}
	data, err := bounded.Read(stdin, bounded.MaxFile)
	if err != nil {
		return Line{}, refusal.Refusef(refusal.Invalid, "", "cannot read the line from standard input: %w", err)
	}
	words := strings.Fields(string(data))
	words = words[max(0, slices.IndexFunc(words, IsLine)):]
	if flag := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "--") }); flag >= 0 {
		words = words[:flag]
	}
	return Parse(strings.Join(words, ""))
}
