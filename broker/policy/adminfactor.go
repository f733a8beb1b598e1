package policy

import (
	"fmt"

	"pim-ssh/broker/statement"
)

// This file holds the MFA that a policy requires of stewards and operators. The method is always a security key,
// because hosts and clients can verify no other method from a signature alone. Package mfa lists which signed messages,
// apart from revisions, need this MFA.

// adminFactorVersion is the format version that added Stewards.SecondFactor and Document.OperatorSecondFactor.
const adminFactorVersion = 6

// RevisionFactor returns the MFA that stewards need in order to sign the next revision. That is the stronger of the
// current and the new requirement.
//
// So a revision that lowers the requirement still needs the old MFA. A revision that raises it needs the new MFA, which
// proves that the stewards' keys support it; their public keys alone do not show that. A revision that only cancels a
// delayed revision needs no MFA.
func (d *Document) RevisionFactor(next *Document) FactorKind {
	if next.Stops != "" {
		return NoFactor
	}
	if next.Stewards.SecondFactor.StrongerThan(d.Stewards.SecondFactor) {
		return next.Stewards.SecondFactor
	}
	return d.Stewards.SecondFactor
}

// checkStewardFactor refuses a steward's signature on the next revision if it lacks the required MFA.
func (d *Document) checkStewardFactor(next *Document, steward statement.Person, s statement.Signer) error {
	required := d.RevisionFactor(next)
	switch {
	case required.ShownBy(s):
		return nil
	case s.Key.SecurityKey():
		return fmt.Errorf("stewards must sign it with a security key and its PIN, but key %s of %s was only touched: %w",
			s.Key.Fingerprint(), steward, ErrUnsigned)
	}
	return fmt.Errorf("stewards must sign it with a security key, but key %s of %s is not one: %w",
		s.Key.Fingerprint(), steward, ErrUnsigned)
}
