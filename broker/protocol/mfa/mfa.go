// Package mfa decides whether the signature on a message shows the MFA that a role requires, or that the policy
// requires of stewards and operators.
//
// A signature can show that a security key was touched, and that it verified its holder. It cannot show the other two
// methods of MFA. Brokers check TOTP codes with package totp, which hosts cannot do, and package idtoken/claims checks
// MFA at an identity provider. This package is trusted code: broker.Prove calls it on hosts, on brokers and in audits.
package mfa

import (
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// CheckRequest refuses a request for a role unless its signature shows the required MFA.
func CheckRequest(required policy.FactorKind, signer statement.Signer, role statement.RoleName) error {
	return check(required, signer, func(key string) error {
		return refusal.Refuse(refusal.Denied, "security-key-missing-asked", key, role)
	})
}

// CheckMessage refuses an approval, or any other signed message, unless its signature shows the required MFA. For
// requests, use CheckRequest.
func CheckMessage(required policy.FactorKind, o statement.Opened) error {
	return check(required, o.Signers[0], func(key string) error {
		return refusal.Refuse(refusal.Denied, "security-key-missing", o.Body.Header().Kind, key)
	})
}

// check calls refuse with the key's fingerprint if the signature lacks the required MFA.
func check(required policy.FactorKind, s statement.Signer, refuse func(key string) error) error {
	switch required {
	case policy.NoFactor, policy.TOTP, policy.SignInFactor: // these methods cannot be checked from a signature
		return nil
	case policy.SecurityKey:
		if required.ShownBy(s) {
			return nil
		}
		return refuse(s.Key.Fingerprint())
	default:
		return refusal.Refuse(refusal.Denied, "factor-unknown", fmt.Sprintf("%q", required))
	}
}

// CheckOperator refuses a message whose signature lacks the MFA that the policy requires of operators.
func CheckOperator(doc *policy.Document, o statement.Opened) error {
	return checkAdminFactor(doc.OperatorSecondFactor, o)
}

// CheckSteward refuses a message whose signature lacks the MFA that the policy requires of stewards.
func CheckSteward(doc *policy.Document, o statement.Opened) error {
	return checkAdminFactor(doc.Stewards.SecondFactor, o)
}

func checkAdminFactor(required policy.FactorKind, o statement.Opened) error {
	kind := o.Body.Header().Kind
	signer := o.Signers[0]
	switch {
	case required.ShownBy(signer):
		return nil
	case signer.Key.SecurityKey():
		return refusal.Refuse(refusal.Denied, "security-key-missing", kind, signer.Key.Fingerprint())
	}
	return refusal.Refuse(refusal.Denied, "admin-without-security-key", kind, signer.Key.Fingerprint())
}
