package statement

import (
	"errors"
	"fmt"
	"strings"
)

// Command limits a request to one command, which the host runs once with /bin/sh.
type Command struct {
	Account Account `json:"account"` // one of the role's accounts
	Text    string  `json:"text"`
}

// MaxCommandText is the size limit of Command.Text, in bytes.
const MaxCommandText = 1000

// CheckCommandText accepts only printable ASCII, so that nothing can hide from an approver.
func CheckCommandText(text string) error {
	at := strings.IndexFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
	switch {
	case len(text) > MaxCommandText:
		return fmt.Errorf("it has %d bytes, but at most %d are allowed", len(text), MaxCommandText)
	case at >= 0:
		return fmt.Errorf("byte %d is not printable ASCII", at+1)
	case strings.TrimSpace(text) == "":
		return errors.New("it is empty")
	}
	return nil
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
	return firstError(checkParses("account", r.Command.Account, ParseAccount), inField("command", CheckCommandText(r.Command.Text)))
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
