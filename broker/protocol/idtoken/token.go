// Package idtoken verifies the signature of an OpenID Connect token from an identity provider, and reads its claims.
//
// It is trusted code and does no I/O. Token.Verify tries only the keys that the caller supplies, and ignores any key or
// key URL inside the token. Package claims decides which claims are required, and checks their times and audience. Read
// token.go first.
package idtoken

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/statement"
)

// ErrNoKey says that none of the given keys signed a token. The provider may have a new key.
var ErrNoKey = errors.New("the token is not signed by any known key of the identity provider")

// Token is a well-formed token. Its claims are untrusted until Verify has succeeded. Callers share the
// claims and must not change them.
type Token struct {
	Claims
	HasInvalidText bool // some claim is not valid Unicode; Claims.Text returns "" for that claim

	compact  string
	keyID    string
	signedBy *Key // nil unless the token comes from the cache
}

var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.ES256}

// Parse reads a token in compact form that is signed with RS256 or ES256. It refuses duplicate claims.
func Parse(compact string) (Token, error) {
	if len(compact) > statement.MaxToken {
		return Token{}, fmt.Errorf("it has %d bytes, and the limit is %d; configure the identity provider to send "+
			"fewer groups", len(compact), statement.MaxToken)
	}
	if t, found := verified.get(compact); found {
		return t, nil
	}

	signed, err := jose.ParseSignedCompact(compact, algorithms)
	if other, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return Token{}, fmt.Errorf("its algorithm is %.20q, but must be RS256 or ES256", string(other.Got))
	}
	if err != nil {
		return Token{}, fmt.Errorf("it is not a signed JWT: %.200q", err.Error())
	}

	payload := jsontext.Value(signed.UnsafePayloadWithoutVerification())
	t := Token{HasInvalidText: !payload.IsValid(), compact: compact, keyID: signed.Signatures[0].Header.KeyID}
	if err := json.Unmarshal(payload, &t.Claims, anyText); err != nil {
		return Token{}, fmt.Errorf("cannot parse its claims: %.200q", err.Error())
	}
	return t, nil
}

// Verify checks the token's signature against the given keys, and returns the key that matches, or ErrNoKey. If both
// the token and a key have a key ID and the IDs differ, that key is not tried.
func (t Token) Verify(keys []Key) (Key, error) {
	for _, key := range keys {
		namesOtherKey := t.keyID != "" && key.ID != "" && key.ID != t.keyID
		if namesOtherKey {
			continue
		}
		if t.signedBy != nil && *t.signedBy == key {
			return key, nil
		}
		if t.checkSignature(key) == nil {
			t.signedBy = new(key)
			verified.put(t)
			return key, nil
		}
	}
	return Key{}, ErrNoKey
}

func (t Token) checkSignature(key Key) error {
	public, err := key.Parse()
	if err != nil {
		return err
	}
	signed, err := jose.ParseSignedCompact(t.compact, algorithms)
	if err != nil {
		return err
	}
	_, err = signed.Verify(public)
	return err
}
