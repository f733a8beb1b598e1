package claims

import (
	"errors"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// Verify checks the signature and claims of the SSO token in a message's header, and returns the login that the token
// proves. The token must be bound to the key that signed the message, so that a broker that has seen a token cannot use
// it with another key.
//
// Verify does not know the current time. A caller that does must also check that the login has not expired
// (SignIn.Until).
func Verify(c policy.Chain, h statement.Head, key statement.Key) (*policy.SignIn, error) {
	if _, err := KeyOfToken(c, h.SignIn); err != nil {
		return nil, err
	}
	s, err := ReadSignIn(c.Current(), h, key)
	if err != nil {
		return nil, err
	}

	// Use the shortest session length that the policy has had since the revision that the message names. Raising the
	// length in a later revision must not extend an existing session.
	start := s.Until.Add(-sessionLength(c.Current(), s))
	for doc := range c.Versions(h.Policy.Revision, policy.TopicIssuers) {
		if length := sessionLength(doc, s); length > 0 {
			s.Until = min(s.Until, start.Add(length))
		}
	}

	switch {
	case s.Person != h.Person:
		return nil, refusal.Refuse(refusal.Denied, "sign-in-of-another", s.Person, h.Person)
	case h.Created >= s.Until:
		return nil, refusal.Refuse(refusal.Expired, "sign-in-over", s.Person, s.Until)
	}
	return s, nil
}

// KeyOfToken verifies the signature of a token, and returns the provider's key that made it.
func KeyOfToken(c policy.Chain, s statement.SignIn) (idtoken.Key, error) {
	issuer, token, err := ParseToken(c.Current(), s)
	if err != nil {
		return idtoken.Key{}, err
	}
	key, err := token.Verify(c.KeysOf(issuer))
	if err != nil {
		refused := refusal.Refuse(refusal.Denied, "sign-in-key-unknown", s.Issuer)
		refused.Err = err
		return key, refused
	}
	return key, nil
}

// ParseToken parses a token from one of the policy's identity providers. It verifies nothing.
func ParseToken(doc *policy.Document, s statement.SignIn) (policy.Issuer, idtoken.Token, error) {
	issuer, known := doc.Issuers[s.Issuer]
	if !known {
		return issuer, idtoken.Token{}, refusal.Refuse(refusal.Denied, "issuer-missing", s.Issuer)
	}
	token, err := idtoken.Parse(s.Token)
	if err == nil && token.HasInvalidText && doc.V < policy.SSOVersion {
		err = errors.New("one of its claims is not valid Unicode")
	}
	if err != nil {
		return issuer, token, refusal.Refuse(refusal.Invalid, "sign-in-unsound", s.Issuer, err)
	}
	return issuer, token, nil
}

// CheckDemands checks a requester's or approver's SSO login s against a role's requirements. The role may require a
// certain identity provider, or MFA at the provider. It may also require that this MFA is still recent at the given
// time. s is nil if the message has no SSO token.
func CheckDemands(role policy.Role, name statement.RoleName, factor policy.FactorKind, s *policy.SignIn,
	at statement.Time) error {
	providerAccepted := s != nil && (s.Machine || s.Issuer == role.SignIn)
	switch {
	case role.SignIn != "" && !providerAccepted:
		return refusal.Refuse(refusal.Denied, "sign-in-missing", name, role.SignIn)
	case factor != policy.SignInFactor:
		return nil
	case s == nil || !s.SecondFactor:
		return refusal.Refuse(refusal.Denied, "sign-in-without-factor", name)
	case role.Factors.Fresh > 0 && at > s.At.Add(role.Factors.Fresh):
		return refusal.Refuse(refusal.Denied, "sign-in-not-fresh", name, role.Factors.Fresh.Std(), s.At)
	}
	return nil
}

// TrustedSigner returns a message's signer, without its security key flags if only an identity provider vouches for the
// key. Any software can set those flags, so they are trusted only for a key that the stewards have listed.
func TrustedSigner(o statement.Opened, s *policy.SignIn) statement.Signer {
	if s.ProvidersWord() {
		return statement.Signer{Key: o.Signers[0].Key}
	}
	return o.Signers[0]
}
