package statement

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"pim-ssh/broker/lib/text"
)

// Command limits a request to one command, which the host runs once with /bin/sh.
type Command struct {
	Account Account `json:"account"` // one of the role's accounts
	Text    string  `json:"text"`
	Input   string  `json:"input,omitzero"` // the command's standard input; requires rules version 11
}

// The size limits of Command.Text and Command.Input, in bytes.
const (
	MaxCommandText  = 1000
	MaxCommandInput = 16 << 10
)

// CheckCommandText accepts only printable ASCII, so that nothing can hide from an approver.
func CheckCommandText(line string) error {
	at := strings.IndexFunc(line, func(r rune) bool { return r < ' ' || r > '~' })
	switch {
	case len(line) > MaxCommandText:
		return fmt.Errorf("it has %d bytes, but at most %d are allowed", len(line), MaxCommandText)
	case at >= 0:
		return fmt.Errorf("byte %d, %.1q, is not printable ASCII", at+1, line[at:])
	case strings.TrimSpace(line) == "":
		return errors.New("it is empty")
	}
	return nil
}

// misleading matches what could hide input from an approver, or reorder it. The ranges are spelt out, because a message
// must not become valid or invalid with Go's Unicode tables.
var misleading = text.LazyRegexp(`[` +
	`\x00-\x08\x0b-\x1f\x7f-\x9f` + // control characters, except tab and newline
	`\xa0\x{1680}\x{2000}-\x{200f}\x{2028}-\x{202f}\x{205f}-\x{206f}\x{2800}\x{3000}` + // spaces, and marks of direction
	`\xad\x{34f}\x{115f}\x{1160}\x{17b4}\x{17b5}\x{180b}-\x{180f}\x{3164}\x{fe00}-\x{fe0f}\x{feff}\x{ffa0}` + // invisible
	`\x{110bd}\x{110cd}\x{13430}-\x{13442}\x{16fe4}\x{1bca0}-\x{1bca3}\x{1d159}\x{1d173}-\x{1d17a}` + // formatting and blanks
	`\x{590}-\x{8ff}\x{fb1d}-\x{fdff}\x{fe70}-\x{fefe}\x{10800}-\x{10fff}\x{1e800}-\x{1efff}` + // right-to-left scripts
	`\x{e000}-\x{f8ff}\x{fff0}-\x{ffff}\x{e0000}-\x{10ffff}]`) // private use, tags, and U+FFFD, which matches invalid UTF-8

// CheckCommandInput accepts only UTF-8 text that approvers can read as the command will.
func CheckCommandInput(input string) error {
	if len(input) > MaxCommandInput {
		return fmt.Errorf("it has %d bytes, but at most %d are allowed", len(input), MaxCommandInput)
	}
	if input == "" { // spares most programs the pattern
		return nil
	}
	at := misleading().FindStringIndex(input)
	if at == nil {
		return nil
	}
	line := 1 + strings.Count(input[:at[0]], "\n")
	found := input[at[0]:at[1]]
	if found == "\x00" || !utf8.ValidString(found) {
		return fmt.Errorf("line %d is not UTF-8 text", line)
	}
	what := cmp.Or(map[string]string{"\r": "a Windows line ending", "\ufeff": "a byte order mark", "\u00a0": "a no-break space"}[found],
		"a control character, an invisible one, or right-to-left text")
	return fmt.Errorf("line %d has %U, %s", line, []rune(found)[0], what)
}

// IsCommand reports whether the request is for one command instead of a shell.
func (r Request) IsCommand() bool { return r.Command != Command{} }

func (r Request) checkCommand() error {
	if !r.IsCommand() {
		return nil
	}
	if len(r.Hosts) != 1 || r.At != 0 || r.Extends != "" {
		return errors.New("a command is requested for one named host, starts now, and extends no grant")
	}
	return firstError(checkParses("account", r.Command.Account, ParseAccount), inField("command", CheckCommandText(r.Command.Text)),
		inField("input", CheckCommandInput(r.Command.Input)))
}

// Under a command's grant, sshd runs pim-record, which prints the line CommandReady. It starts the command only once it
// has read the line CommandStart. So a client whose connection fails before that knows that nothing ran.
const (
	CommandReady = "pim-ssh: this grant is for one command; start it with pim-ssh run\n"
	CommandStart = "start\n"
)

// pim-record and pim-ssh run exit with the command's own status, with these exceptions.
const (
	ExitNotRun  = 125 // the command did not run
	ExitOwn125  = 126 // the command itself exited with 125
	ExitUnknown = 255 // the command may have run, and its status is unknown
)
