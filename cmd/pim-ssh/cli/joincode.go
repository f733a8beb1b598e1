package cli

import (
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/protocol/invite"
)

// maxJoinCodeInput is the limit for standard input, in bytes.
const maxJoinCodeInput = 16 << 10

// ReadJoinCodes parses join codes of the given kind from args, or from standard input if args is "-". It does not reject
// expired codes, because the user may be repeating a command whose first run used the code in time.
func ReadJoinCodes(args []string, kind invite.Kind) ([]invite.Line, error) {
	if slices.Equal(args, []string{"-"}) {
		data, err := bounded.Read(os.Stdin, maxJoinCodeInput)
		if err != nil {
			return nil, Invalid("", "cannot read standard input: %v", err)
		}
		args = []string{string(data)}
	}

	var lines []invite.Line
	for _, text := range splitJoinCodes(invite.Words(strings.Join(args, " "))) {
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

// maxPromptLength limits which words before a pasted join code are ignored. A shorter word is assumed to be part of a
// shell prompt or command. Any other word is treated as a join code whose beginning was cut off.
const maxPromptLength = 40

// splitJoinCodes groups words into candidate join codes, and always returns at least one. It rejoins a code that email or a
// terminal has wrapped. It drops a prompt or command that was pasted with the code, such as "$ pim-ssh init", but never
// drops a flag.
func splitJoinCodes(words []string) []string {
	var texts []string
	text := ""
	for _, word := range words {
		if text == "" && !invite.IsJoinCode(word) && len(word) < maxPromptLength && word[0] != '-' {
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
