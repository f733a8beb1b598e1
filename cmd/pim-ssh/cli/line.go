package cli

import (
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/invite"
)

// maxLinesInput is the limit for standard input, in bytes.
const maxLinesInput = 16 << 10

// ReadLines parses arguments that are lines of one kind, or "-" for those on standard input. It accepts an expired line,
// because a command that is repeated may have used it in time.
func ReadLines(args []string, kind invite.Kind) ([]invite.Line, error) {
	if slices.Equal(args, []string{"-"}) {
		data, err := bounded.Read(os.Stdin, maxLinesInput)
		if err != nil {
			return nil, Invalid("", "cannot read standard input: %v", err)
		}
		args = []string{string(data)}
	}
	var lines []invite.Line
	for _, text := range splitLines(strings.Fields(strings.Join(args, " "))) {
		line, err := invite.Parse(text)
		if err == nil {
			err = line.Check(kind, 0)
		}
		if err != nil {
			return nil, err
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// splitLines returns at least one text, each of which should be a line. It joins the parts of a line that mail or a
// terminal has wrapped, and drops a command such as "pim-ssh init" that was copied with its line.
func splitLines(words []string) []string {
	texts := []string{""}
	for i := 0; i < len(words); i++ {
		if words[i] == "pim-ssh" && i+2 < len(words) && invite.IsLine(words[i+2]) {
			i += 2
		}
		if invite.IsLine(words[i]) && texts[len(texts)-1] != "" {
			texts = append(texts, "")
		}
		texts[len(texts)-1] += words[i]
	}
	return texts
}
