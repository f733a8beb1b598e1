package statement

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
)

// MaxToken is the largest token of an identity provider in bytes. One with 200 groups has about 11 KB.
const MaxToken = 16 << 10

// IssuerName names an identity provider in the policy: ^[a-z][a-z0-9-]{0,30}$.
type IssuerName string

// ParseIssuerName reads the name of an identity provider.
func ParseIssuerName(s string) (IssuerName, error) {
	if !matches(s, lower, lower+digits+"-", 31) {
		return "", fmt.Errorf("issuer %.40q: expected a lower-case letter followed by at most 30 characters from a-z 0-9 -", s)
	}
	return IssuerName(s), nil
}

// UnmarshalText validates the name with ParseIssuerName.
func (n *IssuerName) UnmarshalText(b []byte) error { return parseInto(n, b, ParseIssuerName) }

// SignIn is an SSO token that is attached to a signed message. In the token, an identity provider confirms whose key
// signs the message. This package checks only the token's syntax, and broker.Identify verifies it.
type SignIn struct {
	Issuer IssuerName `json:"issuer"`
	Token  string     `json:"token"` // a compact JWT that is bound to the signing key; see Commitment
	Salt   string     `json:"salt"`  // 32 lower-case hex digits
}

// IsZero reports whether there is no SSO token.
func (s SignIn) IsZero() bool { return s == SignIn{} }

// Commitment returns a hash that ties an SSO token to one signing key in one deployment. The hash must be in the
// token's nonce claim for a user, or in its audience claim for a workload identity. The salt keeps the identity
// provider from learning which key is meant.
func Commitment(deployment Hash, key Key, salt string) string {
	sum := HashOf(fmt.Appendf(nil, "pim-ssh sign-in 1\n%s\n%s\n%s\n", deployment, key, salt))
	return "pim-ssh." + base64.RawURLEncoding.EncodeToString(sum[:])
}

// kindsWithSignIn are the kinds of message that may carry an SSO token. A user must sign all other kinds with a key
// that the policy lists.
var kindsWithSignIn = []Kind{KindRequest, KindDecision, KindCertificate, KindEnd, KindSession, KindReview,
	KindAcknowledgement, KindHostToken}

// TakesSignIn reports whether messages of this kind may carry an SSO token.
func (k Kind) TakesSignIn() bool { return slices.Contains(kindsWithSignIn, k) }

func (h Head) checkSignIn() error {
	s := h.SignIn
	switch {
	// A user whom the policy does not list must include an SSO token. A Read message is exempt, because it is sent
	// together with a Session message that holds the token.
	case s.IsZero() && h.Person.FromDirectory() && h.Kind != KindRead:
		return fmt.Errorf("user %s: a name with @ requires an SSO token, because the policy cannot list such a user", h.Person)
	case s.IsZero():
		return nil
	case !h.Kind.TakesSignIn():
		return errors.New("sign_in: this kind of message requires a key that the policy lists")
	case len(s.Token) > MaxToken:
		return fmt.Errorf("sign_in: the token has %d bytes, and the limit is %d; configure the identity provider to "+
			"send fewer groups", len(s.Token), MaxToken)
	case s.Token == "" || !only(s.Token, labelValue):
		return errors.New("sign_in: the token is not a JWT in compact form")
	case len(s.Salt) != 32 || !only(s.Salt, hexDigits):
		return errors.New("sign_in: salt: expected 32 lower-case hex digits")
	}
	return checkParses("sign_in", s.Issuer, ParseIssuerName)
}
