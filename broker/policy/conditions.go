package policy

import (
	"regexp"

	"pim-ssh/broker/statement"
)

// FactorKind is an MFA method.
type FactorKind string

// The MFA methods. The zero value requires no MFA: the message's signature is enough.
const (
	NoFactor     FactorKind = ""
	SecurityKey  FactorKind = "security-key" // a security key signs, with touch and verification; hosts check it
	TOTP         FactorKind = "totp"         // a TOTP code (RFC 6238); only brokers can check it
	SignInFactor FactorKind = "sign-in"      // MFA at the identity provider; hosts check it in the SSO token

	// SecurityKeyTouch is like SecurityKey, but a touch is enough, without a PIN or fingerprint. It can be required
	// only of stewards and operators.
	SecurityKeyTouch FactorKind = "security-key-touch"
)

var factorRanks = map[FactorKind]int{TOTP: 1, SignInFactor: 1, SecurityKeyTouch: 2, SecurityKey: 3}

// StrongerThan reports whether the method is harder to steal than the other.
func (k FactorKind) StrongerThan(other FactorKind) bool { return factorRanks[k] > factorRanks[other] }

// ShownBy reports whether a signature alone proves that the signer used this MFA method. Only the use of a security key
// can be proved that way. For NoFactor, the result is always true.
func (k FactorKind) ShownBy(s statement.Signer) bool {
	touched := s.Key.SecurityKey() && s.Presence && !s.Synced
	switch k {
	case NoFactor:
		return true
	case SecurityKeyTouch:
		return touched
	case SecurityKey:
		return touched && s.Verified
	case TOTP, SignInFactor: // a signature cannot prove these MFA methods
	}
	return false
}

// Factors are the MFA methods that a role requires of requesters (Ask) and approvers.
type Factors struct {
	Ask     FactorKind `json:"ask,omitzero"`
	Approve FactorKind `json:"approve,omitzero"`
	// How long a TOTP code or an SSO login satisfies MFA. With 0, each signed message needs its own TOTP code, and an SSO
	// login is accepted until it expires.
	Fresh statement.Seconds `json:"fresh,omitzero"`
}

// RequestFactor returns the MFA that a request needs.
func (d *Document) RequestFactor(r statement.Request) FactorKind {
	if d.Preapproved(r) {
		return NoFactor
	}
	return d.Roles[r.Role].Factors.Ask
}

// NeedsTouch reports whether requests for the role must be signed with a security key because nobody approves them.
// That is the default for a role without approval, unless it sets plain_key or requires MFA at the identity provider.
func (r Role) NeedsTouch() bool {
	return r.NeedsNoApproval() && !r.PlainKey && r.Factors.Ask != SignInFactor
}

// Budget limits how long one user can hold a role: at most Time in any rolling period of length Per.
type Budget struct {
	Time statement.Seconds `json:"time"`
	Per  statement.Seconds `json:"per"`
}

// Hook is a web service that brokers call before they accept a request or open a grant. It can only refuse, or demand
// more approvals.
type Hook struct {
	URL string        `json:"url"`
	Key statement.Key `json:"key"` // the key that signs the hook's answers
}

// TicketFits reports whether the whole ticket matches the role's pattern.
func (r Role) TicketFits(ticket string) bool {
	if r.Ticket == "" {
		return true
	}
	pattern, err := regexp.Compile("^(?:" + r.Ticket + ")$")
	return err == nil && ticket != "" && pattern.MatchString(ticket)
}
