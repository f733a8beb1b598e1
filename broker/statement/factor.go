package statement

import (
	"errors"
	"fmt"
)

// MaxSealed is the maximum size of an encrypted TOTP secret, in bytes. It is enough for 24 brokers.
const MaxSealed = 40 << 10

// FactorChange says how a Factor message changes a user's TOTP enrolment.
type FactorChange string

// The possible changes to a user's TOTP enrolment.
const (
	EnrolFactor FactorChange = "enrol" // the signer sets up a new TOTP secret
	ResetFactor FactorChange = "reset" // an operator removes a user's TOTP secret, so that the user can set up a new one
)

// Factor is the signed message that sets up or removes a user's TOTP secret for MFA.
type Factor struct {
	Head   `json:",embed"`
	Action FactorChange `json:"action"`
	Sealed []byte       `json:"sealed,omitempty"` // for EnrolFactor: the TOTP secret and recovery codes, encrypted with age
	First  string       `json:"first,omitzero"`   // for EnrolFactor: a TOTP code generated from the new secret
	Code   string       `json:"code,omitzero"`    // for EnrolFactor: a TOTP code from the previous secret, or a recovery code
	Of     Person       `json:"of,omitzero"`      // for ResetFactor: the user whose TOTP secret is removed
	Reason string       `json:"reason,omitzero"`
}

func (Factor) kind() Kind { return KindFactor }

func (f Factor) check() error {
	if err := firstError(f.Head.check(KindFactor, byPerson),
		checkReason(f.Reason, f.Action == ResetFactor)); err != nil {
		return err
	}

	switch f.Action {
	case EnrolFactor:
		if len(f.Sealed) == 0 || len(f.Sealed) > MaxSealed {
			return fmt.Errorf("sealed: has %d bytes, but must have 1 to %d", len(f.Sealed), MaxSealed)
		}
		if f.Of != "" || f.First == "" {
			return errors.New("enrol: requires the first code of the new TOTP secret, and must not name a user")
		}
		return firstError(checkCode("first", f.First), checkCode("code", f.Code))
	case ResetFactor:
		if len(f.Sealed) != 0 || f.First != "" || f.Code != "" {
			return errors.New("reset: requires a user and a reason, and must not have TOTP codes")
		}
		return checkParses("of", f.Of, ParsePerson)
	default:
		return fmt.Errorf("action %.20q: expected enrol or reset", f.Action)
	}
}

// Review records that somebody checked what was done under an emergency grant or during a break-glass session. It names
// exactly one of Grant and Entry.
type Review struct {
	Head  `json:",embed"`
	Grant string `json:"grant,omitzero"` // the full grant ID
	// Entry identifies the reviewed break-glass session. It is the hash of the host's report about the session. If the
	// review covers several sessions (see Span), it is the SumOfBreakglass of all their reports.
	Entry Hash `json:"entry,omitzero"`
	// Span is set if the review covers several break-glass sessions, and says which. It requires rules version 6.
	Span   *BreakglassSpan `json:"span,omitzero"`
	Reason string          `json:"reason"`
}

func (Review) kind() Kind { return KindReview }

func (r Review) check() error {
	if err := firstError(r.Head.check(KindReview, byPerson), checkReason(r.Reason, true)); err != nil {
		return err
	}
	switch {
	case r.Span != nil && (r.Entry.IsZero() || r.Grant != ""):
		return errors.New("review: span: requires the field entry, and must not name a grant")
	case r.Span != nil:
		return r.Span.check()
	case r.Entry.IsZero():
		return checkID("grant", r.Grant, "g-")
	case r.Grant != "":
		return errors.New("review: must name either a grant or a break-glass session, not both")
	}
	return nil
}

// Renewal asks the stewards to extend the signer's time-limited eligibility for a role. The extension itself needs a
// policy revision.
type Renewal struct {
	Head   `json:",embed"`
	Role   RoleName `json:"role"`
	Until  Time     `json:"until"`
	Reason string   `json:"reason"`
}

func (Renewal) kind() Kind { return KindRenewal }

func (r Renewal) check() error {
	return firstError(
		r.Head.check(KindRenewal, byPerson),
		checkParses("role", r.Role, ParseRoleName),
		checkBetween("until", r.Until, r.Created+1, r.Created.Add(MaxLifetime)),
		checkReason(r.Reason, true),
	)
}
