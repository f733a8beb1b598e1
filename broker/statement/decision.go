package statement

import (
	"errors"
	"fmt"
	"slices"
)

// Verdict is an approver's answer.
type Verdict string

// The two verdicts that an approver can give.
const (
	Approve Verdict = "approve"
	Deny    Verdict = "deny"
)

// Decision approves or denies one request. It names the request by the hash of its payload, so it cannot be reused for
// another. Hosts and Duration can only narrow the request.
type Decision struct {
	Head     `json:",embed"`
	Request  Hash       `json:"request"`
	Verdict  Verdict    `json:"verdict"`
	Reason   string     `json:"reason,omitzero"`
	Hosts    []HostName `json:"hosts,omitzero"`
	Duration Seconds    `json:"duration,omitzero"`
	Code     string     `json:"code,omitzero"` // a TOTP code or a recovery code
}

func (Decision) kind() Kind { return KindDecision }

func (d Decision) check() error {
	if err := firstError(d.Head.check(KindDecision, byPerson), checkCode("code", d.Code)); err != nil {
		return err
	}
	if d.Request.IsZero() {
		return errors.New("request: the hash is missing")
	}
	if err := checkReason(d.Reason, false); err != nil {
		return err
	}

	switch d.Verdict {
	case Approve:
		if d.Hosts != nil {
			return firstError(checkSorted("hosts", d.Hosts, 1, MaxHosts, ParseHostName),
				checkOptionalDuration(d.Duration))
		}
		return checkOptionalDuration(d.Duration)
	case Deny:
		if d.Hosts != nil || d.Duration != 0 {
			return errors.New("a denial cannot have hosts or a duration")
		}
		return nil
	default:
		return fmt.Errorf("verdict %.20q: expected approve or deny", d.Verdict)
	}
}

func (d Decision) clone() Body {
	d.Hosts = slices.Clone(d.Hosts)
	return d
}
