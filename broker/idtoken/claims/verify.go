package claims

import (
	"errors"

	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/refusal"
	"pim-ssh/broker/statement"
)

// Verify checks the token in a head, for the key that signed the statement, and returns what it says. It has no clock, so
// a caller that has one also compares it with Until.
func Verify(c policy.Chain, h statement.Head, key statement.Key) (*policy.SignIn, error) {
	if _, err := KeyOfToken(c, h.SignIn); err != nil {
		return nil, err
	}
	s, err := ReadSignIn(c.Current(), h, key)
	if err != nil {
		return nil, err
	}
	// As with a role's longest, no later revision prolongs what was signed under an earlier one.
	start := s.Until.Add(-lastsIn(c.Current(), s))
	for doc := range c.Versions(h.Policy.Revision, policy.TopicIssuers) {
		if lastsIn(doc, s) > 0 {
			s.Until = min(s.Until, start.Add(lastsIn(doc, s)))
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

// ParseToken parses a token of one of the policy's issuers. It verifies nothing.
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

// CheckDemands checks a sign-in against what a role demands of somebody who asks or approves at a time.
func CheckDemands(role policy.Role, name statement.RoleName, factor policy.FactorKind, s *policy.SignIn,
	at statement.Time) error {
	switch {
	case role.SignIn != "" && (s == nil || !s.Machine && s.Issuer != role.SignIn):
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

// TrustedSigner returns a statement's signer. Any software can set the flags of a security key, so they count only for a
// key that stewards have listed.
func TrustedSigner(o statement.Opened, s *policy.SignIn) statement.Signer {
	if s.ProvidersWord() {
		return statement.Signer{Key: o.Signers[0].Key}
	}
	return o.Signers[0]
}
