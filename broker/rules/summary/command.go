package summary

import (
	"fmt"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// IsApprovedRun reports whether r is the start of a grant's one approved command. Other CommandRan reports are sudo runs.
func IsApprovedRun(r statement.Report) bool {
	return r.What == statement.CommandRan && r.Service == "sshd"
}

// ExitOf returns the exit status of the approved command whose end r reports, or nil if there is none.
func ExitOf(r statement.Report) *int {
	if status, isKnown := r.ExitStatus(); isKnown {
		return &status
	}
	return nil
}

// ExitText describes a result of ExitOf.
func ExitText(status *int) string {
	switch {
	case status == nil:
		return "exit status unknown"
	case *status == statement.NotStarted:
		return "could not start"
	}
	return fmt.Sprint("exit status ", *status)
}

// Result says what became of the grant's one command. It is empty for any other access.
func (a *Access) Result() string {
	switch {
	case a.Command == "":
		return ""
	case a.CommandStarted == 0 && a.ExitStatus == nil && a.SummedReports == 0:
		return "no start reported"
	}
	return ExitText(a.ExitStatus)
}

// CommandNote returns a suffix for e.What with an approved command's text, which What leaves out because it is sent to
// chat. Add it after any rewording of What, so that the text stays as it was signed.
func (e Event) CommandNote() string {
	switch r := e.Report(); {
	case e.Command != "" && (e.report == nil || IsApprovedRun(r)):
		return " (" + e.Command + ")"
	case e.CommandAs != "" && r.What == statement.SessionClosed && e.ExitStatus == nil:
		return ", " + ExitText(nil)
	}
	return ""
}

// forCommand returns the words that follow the role in a sentence about a request or grant for one command.
func (e Event) forCommand() string {
	if e.CommandAs == "" {
		return ""
	}
	return " for " + Granted(e.Role, e.CommandAs)
}

// Granted names what a request or grant is for: one command if it has an account for that, and otherwise its role.
func Granted(role statement.RoleName, commandAs statement.Account) string {
	if commandAs == "" {
		return string(role)
	}
	return "one command as " + string(commandAs)
}

// WithInput returns text like " with 12 lines of input", or "" if there is none.
func WithInput(input string) string {
	if input == "" {
		return ""
	}
	return " with " + InputSize(input)
}

// InputSize returns text like "12 lines of input".
func InputSize(input string) string {
	return text.Count(1+strings.Count(strings.TrimSuffix(input, "\n"), "\n"), "line") + " of input"
}
