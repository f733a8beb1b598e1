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
	for _, text := range splitLines(invite.Words(strings.Join(args, " "))) {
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

// maxPromptLength tells the words of a prompt or a command from a line that has lost its beginning.
const maxPromptLength = 40

// splitLines returns at least one text, each of which should be a line. It joins the parts of a line that mail or a
// terminal has wrapped, and drops a prompt or command such as "$ pim-ssh init" that was copied with it, but no flag.
func splitLines(words []string) []string {
	var texts []string
	text := ""
	for _, word := range words {
		if text == "" && !invite.IsLine(word) && len(word) < maxPromptLength && word[0] != '-' {
			continue
		}
		text += word
		if _, err := invite.Parse(text); err == nil {
			texts = append(texts, text)
			text = ""
		}
	}
	if text != "" || texts == nil {
		texts = append(texts, text)
	}
	return texts
}
