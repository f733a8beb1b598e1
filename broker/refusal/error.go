package refusal

import (
	"errors"
	"fmt"
)

// Kind says in which way something is refused. The zero Kind is an internal fault.
type Kind string

// The closed set of kinds.
const (
	Invalid     Kind = "invalid"     // malformed: no state would accept it
	Denied      Kind = "denied"      // understood, and not allowed
	Missing     Kind = "missing"     // names something that does not exist
	Conflict    Kind = "conflict"    // contradicts what was decided before
	Expired     Kind = "expired"     // too late
	Unavailable Kind = "unavailable" // not now: the same statement may be accepted later
)

// outcomes maps each kind to its HTTP status and exit code.
var outcomes = map[Kind]struct{ status, exit int }{
	Invalid:     {400, 1},
	Denied:      {403, 3},
	Missing:     {404, 4},
	Conflict:    {409, 7},
	Expired:     {410, 6},
	Unavailable: {503, 69},
}

// HTTPStatus returns the status an answer of this kind carries; 500 for anything outside the closed set.
func (k Kind) HTTPStatus() int {
	if o, known := outcomes[k]; known {
		return o.status
	}
	return 500
}

// ExitCode returns what pim-ssh exits with; 1 for anything outside the closed set.
func (k Kind) ExitCode() int {
	if o, known := outcomes[k]; known {
		return o.exit
	}
	return 1
}

// Error is a refusal: Msg says in lower case what is refused and why, Hint names the next command to type, Err is the
// wrapped error.
type Error struct {
	Kind Kind
	Msg  string
	Hint string
	Err  error

	Reason Reason // for the record; zero when the refusal is never recorded
}

// Error returns Msg, which already contains the text of what it wraps.
func (e *Error) Error() string { return e.Msg }

// Unwrap returns the wrapped error.
func (e *Error) Unwrap() error { return e.Err }

// Refusef makes a refusal from free text. It must never be recorded: the rules use Refuse, which has a code. Format and
// args are those of fmt.Errorf, %w included.
func Refusef(kind Kind, hint, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Kind: kind, Msg: err.Error(), Hint: hint, Err: errors.Unwrap(err)}
}

// KindOf returns the kind of a refusal, and the zero Kind for any other error.
func KindOf(err error) Kind {
	var refused *Error
	if errors.As(err, &refused) {
		return refused.Kind
	}
	return ""
}
