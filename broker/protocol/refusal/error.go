package refusal

import (
	"errors"
	"fmt"
)

// Kind classifies a refusal. The zero Kind is an internal fault.
type Kind string

// All kinds of refusal.
const (
	Invalid     Kind = "invalid"     // the message is malformed and can never be accepted
	Denied      Kind = "denied"      // the message is well-formed, but not allowed
	Missing     Kind = "missing"     // the message names something that does not exist
	Conflict    Kind = "conflict"    // the message contradicts an earlier decision
	Expired     Kind = "expired"     // the message came too late
	Unavailable Kind = "unavailable" // a temporary failure; a retry may succeed
)

// Error is a refusal: Msg says in lower case what is refused and why, Hint names the next command to type, Err is the
// wrapped error.
type Error struct {
	Kind Kind
	Msg  string
	Hint string
	Err  error

	Reason Reason // what the audit log stores; zero for a refusal from Refusef
}

// Error returns Msg, which already contains the text of what it wraps.
func (e *Error) Error() string { return e.Msg }

// Unwrap returns the wrapped error.
func (e *Error) Unwrap() error { return e.Err }

// Refusef makes a refusal with a free-form message. The format and args are those of fmt.Errorf, including %w.
//
// Such a refusal has no code, and must never be written to the audit log. The state machine must use Refuse instead.
func Refusef(kind Kind, hint, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Kind: kind, Msg: err.Error(), Hint: hint, Err: errors.Unwrap(err)}
}

// KindOf returns the kind of a refusal, and the zero Kind for any other error.
func KindOf(err error) Kind {
	if refused, ok := errors.AsType[*Error](err); ok {
		return refused.Kind
	}
	return ""
}

// Refuse makes a refusal that the audit log can store. Pass the code's arguments in order, optionally followed by an
// error as the cause. Arguments are stored as fmt.Sprint prints them, so their types must never change how they print.
func Refuse(kind Kind, code Code, args ...any) *Error {
	e := &Error{Kind: kind, Reason: Reason{Code: code}}
	for _, arg := range args {
		if cause, ok := arg.(error); ok {
			e.Err = cause
			e.Reason.Cause = new(ReasonOf(cause))
			continue
		}
		e.Reason.Args = append(e.Reason.Args, fmt.Sprint(arg))
	}
	w := e.Reason.wording()
	e.Msg = w.Text
	e.Hint = w.Hint
	return e
}

// ReasonOf returns the reason of a refusal that has a code. For any other error, the result holds only its text.
func ReasonOf(err error) Reason {
	var e *Error
	if errors.As(err, &e) && e.Reason.Code != "" {
		return e.Reason
	}
	return Reason{Text: err.Error()}
}
