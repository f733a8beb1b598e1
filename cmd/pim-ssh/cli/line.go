package cli

import (
	"io"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/invite"
)

// maxLinesInput is how many bytes of standard input are read for lines.
const maxLinesInput = 16 << 10

// ReadLines parses arguments that are lines of one kind, or "-" for those on standard input. It accepts an expired line,
// because a command that is repeated may have used it in time.
func ReadLines(args []string, kind invite.Kind) ([]invite.Line, error) {
	if slices.Equal(args, []string{"-"}) {
		data, err := io.ReadAll(io.LimitReader(os.Stdin, maxLinesInput))
		if err != nil {
			return nil, Invalid("", "cannot read standard input: %v", err)
		}
		args = strings.Fields(string(data))
		args = args[max(0, slices.IndexFunc(args, invite.IsLine)):] // a whole command may have been piped in
	}
	texts := []string{""}
	for i, word := range args {
		if i > 0 && invite.IsLine(word) {
			texts = append(texts, "")
		}
		texts[len(texts)-1] += word // mail and terminals wrap long lines
	}
	var lines []invite.Line
	for _, text := range texts {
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
