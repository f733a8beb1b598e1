package statement

import (
	"errors"
	"fmt"
)

// AskCode identifies a request that a user made with `pim-ssh sudo` on a host. The user's key is not available there,
// so they confirm the request on their own computer, by entering this code.
//
// The code encodes 40 random bits as eight characters from codeLetters. It need not be secret, because brokers show the
// request only to the user whose account made it.
type AskCode string

// AskCodeLife is how many seconds the code of `pim-ssh sudo` is valid.
const AskCodeLife Seconds = 10 * 60

// CommandRequest holds the details of a user's request, made on a host, to run a command under a role. The user's
// account, the command and the reason are in the enclosing Report.
type CommandRequest struct {
	Code     AskCode  `json:"code"`
	Role     RoleName `json:"role"` // chosen by the host from its verified policy
	As       Account  `json:"as"`   // the account that the command runs as
	Duration Seconds  `json:"duration"`
}

const (
	codeLetters = "0123456789abcdefghjkmnpqrstvwxyz" // 32 characters that are hard to confuse
	codeLength  = 8
)

// NewAskCode makes a code from five random bytes.
func NewAskCode(random [5]byte) AskCode {
	var bits uint64
	for _, b := range random {
		bits = bits<<8 | uint64(b)
	}
	var code [codeLength]byte
	for i := range code {
		code[i] = codeLetters[bits>>(5*i)&31]
	}
	return AskCode(code[:])
}

// ParseAskCode reads a code in its canonical form.
func ParseAskCode(s string) (AskCode, error) {
	if len(s) != codeLength || !only(s, codeLetters) {
		return "", fmt.Errorf("code %.20q: expected eight letters and digits such as k7m2-9qxt", s)
	}
	return AskCode(s), nil
}

// Display returns the code with a dash in the middle, for readability.
func (c AskCode) Display() string {
	half := len(c) / 2
	return string(c[:half] + "-" + c[half:])
}

// UnmarshalText validates the code with ParseAskCode.
func (c *AskCode) UnmarshalText(b []byte) error { return parseInto(c, b, ParseAskCode) }

// checkCommandRequest validates a CommandRequested report. For any other kind of report, it checks that r.Asked is not
// set.
func (r Report) checkCommandRequest() error {
	if r.What != CommandRequested {
		if r.Asked != nil {
			return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
		}
		return nil
	}
	if r.Asked == nil || r.Account == "" || r.Command == "" || r.Grant != "" || r.Session != "" {
		return errors.New("asked: requires an account, a command and the details of the request, and must not name a grant")
	}
	a := r.Asked
	return firstError(checkParses("code", a.Code, ParseAskCode), checkParses("role", a.Role, ParseRoleName),
		checkParses("as", a.As, ParseAccount), checkDuration(a.Duration))
}
