package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/term"
)

// Exit codes that are specific to pim-ssh. broker.Kind.ExitCode defines the others.
const (
	exitError       = 1
	exitUsage       = 2
	exitTimedOut    = 5
	exitIncomplete  = 8
	exitInterrupted = 130
)

// Denied returns an error for an action that is not allowed. hint tells the user what to do next, and format may wrap
// another error with %w.
//
// The functions Missing, Invalid and Usage take the same arguments, but Usage does not support %w.
func Denied(hint, format string, args ...any) error {
	return broker.Refusef(broker.Denied, hint, format, args...)
}

// Missing returns an error for something that does not exist.
func Missing(hint, format string, args ...any) error {
	return broker.Refusef(broker.Missing, hint, format, args...)
}

// Invalid returns an error for input or state that is not valid. Unlike Denied, it does not depend on the user's
// rights.
func Invalid(hint, format string, args ...any) error {
	return broker.Refusef(broker.Invalid, hint, format, args...)
}

// Usage returns an error for wrong arguments or flags.
func Usage(hint, format string, args ...any) error {
	return &broker.Error{Kind: broker.Invalid, Hint: hint, Msg: fmt.Sprintf(format, args...), Err: client.ErrArgument}
}

// WithHint adds a hint to a broker.Error that has none. It returns other errors unchanged.
func WithHint(err error, hint string) error {
	var refused *broker.Error
	if !errors.As(err, &refused) || refused.Hint != "" || refused.Kind == "" {
		return err
	}
	hinted := *refused
	hinted.Hint = hint
	return &hinted
}

// TimedOut is the error for a timeout while waiting for a request to be answered. The Request field is empty if the
// command runs on a host, where the request's ID is unknown.
type TimedOut struct {
	Request  broker.RequestID
	Hint     string // replaces the default hint, pim-ssh status
	For      string // describes what the command was waiting for, if that was not an approval
	IsNoWait bool   // the command was told not to wait at all
}

func (e *TimedOut) Error() string {
	if e.IsNoWait {
		return string(e.Request) + " is waiting for approval"
	}
	if e.For != "" {
		return "timed out waiting for " + e.For
	}
	return fmt.Sprintf("timed out waiting for an approver to answer %s", cmp.Or(string(e.Request), "your request"))
}

// ErrNo makes a command exit with code 1 and print nothing. It is how pim-ssh answers "no" when ssh runs it as a "Match
// exec" condition.
var ErrNo = errors.New("no")

// ErrProviderDown is wrapped in errors about an unavailable identity provider, mobile approval server or host, to
// distinguish them from a broker outage.
var ErrProviderDown = errors.New("is down or cannot be reached")

// ErrIncomplete is the error of a command that has written its whole answer, although the audit log may lack a part.
var ErrIncomplete = errors.New("the answer is incomplete")

// ErrInterrupted is the cancellation cause of a command's context after Ctrl-C.
var ErrInterrupted = errors.New("interrupted")

// Interrupted is the error of a command that Ctrl-C stopped. It wraps the error of the operation that was in progress.
type Interrupted struct{ While error }

func (e *Interrupted) Error() string { return ErrInterrupted.Error() }
func (e *Interrupted) Unwrap() error { return e.While }

// CommandFailed passes on the exit code of a command that pim-ssh ran for the user.
type CommandFailed struct {
	Name    string // if it is empty, nothing is printed, because the command explains its own failure
	Code    int
	Why     error            // set if the code alone does not say how the command ended; a *broker.Error with a code
	Request broker.RequestID // set with Why
}

func (e *CommandFailed) Unwrap() error { return e.Why }

func (e *CommandFailed) Error() string {
	if e.Why != nil {
		return e.Why.Error()
	}
	return fmt.Sprintf("%s failed with exit code %d", cmp.Or(e.Name, "the command"), e.Code)
}

// ExitCode returns the program's exit code for err.
func ExitCode(err error) int {
	var (
		interrupted *Interrupted
		failed      *CommandFailed
		late        *TimedOut
		refused     *broker.Error
	)
	switch {
	case err == nil:
		return 0
	case errors.As(err, &interrupted):
		return exitInterrupted
	case errors.As(err, &failed):
		return failed.Code
	case errors.As(err, &late):
		return exitTimedOut
	case errors.Is(err, ErrIncomplete):
		return exitIncomplete
	case errors.Is(err, client.ErrArgument), errors.Is(err, term.ErrNoInput):
		return exitUsage
	case errors.As(err, &refused):
		return refused.Kind.ExitCode()
	}
	return exitError
}

// Cause returns the error to show to the user, which is usually err itself. If err wraps an ssh-agent's refusal to
// sign, Cause returns just that refusal, because the outer error would wrongly suggest that no broker is reachable.
func Cause(err error) error {
	if refused, ok := errors.AsType[*keys.AgentRefusal](err); ok {
		return Denied(refused.Hint(), "%v", refused)
	}
	return err
}

// ShowError prints what went wrong and what to type next.
func (e *Env) ShowError(err error) {
	if failed, is := errors.AsType[*CommandFailed](err); err == nil || errors.Is(err, ErrNo) || (is && failed.Name == "" && failed.Why == nil) {
		return
	}

	for _, one := range separate(err) {
		e.Term.Warn("%s %s", term.Bad("pim-ssh:"), one)
	}
	if errors.Is(err, client.ErrNotJoined) {
		e.SuggestProfiles()
	}
	if hint := hintOf(err); hint != "" {
		e.Term.Warn("  try: %s", hint)
	}

	ofProvider := errors.Is(err, idtoken.ErrNoKey) || errors.Is(err, ErrProviderDown) || errors.Is(err, api.ErrProvider)
	if broker.KindOf(err) == broker.Unavailable && !errors.As(err, new(*Interrupted)) && !ofProvider &&
		!errors.Is(err, api.ErrNewBrokerDown) {
		e.showWayIn()
	}
	e.showSigner(err)
}

// showWayIn explains how to get emergency access to a host while no broker answers, according to the saved policy.
func (e *Env) showWayIn() {
	c, err := e.Offline()
	if err != nil {
		return
	}
	switch {
	case c.Policy().Breakglass == nil:
		e.Term.Warn("  for emergency access, use the host's console; the policy has no break-glass custodians")
	default:
		e.Term.Warn("  for emergency access without brokers, %s can use break-glass: pim-ssh breakglass open HOST",
			SomeOf(c.Policy().Breakglass.Needed, lists.SortedKeys(c.Policy().Custodians())))
	}
	e.Term.Warn("  if the brokers have moved or are lost, see /usr/share/doc/pim-ssh/packaging/doc/operate/broker-changes.md")
}

// separate splits joined errors, or a policy file's list of errors, so that each can be printed on its own line.
func separate(err error) []error {
	if mistakes, ok := errors.AsType[policyfile.Errors](err); ok {
		each := make([]error, len(mistakes))
		for i, mistake := range mistakes {
			each[i] = mistake
		}
		return each
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	return []error{err}
}

func hintOf(err error) string {
	var (
		late        *TimedOut
		refused     *broker.Error
		interrupted *Interrupted
	)
	switch {
	case errors.As(err, &late):
		return cmp.Or(late.Hint, strings.TrimSpace("pim-ssh status "+string(late.Request)))
	case errors.As(err, &refused):
		return refused.Hint
	case errors.As(err, &interrupted):
		return ""
	case errors.Is(err, term.ErrNoInput):
		return "add --yes, or run it on a terminal"
	}
	return ""
}
