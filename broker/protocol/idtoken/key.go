package idtoken

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"

	"pim-ssh/broker/statement"
)

// MaxKeys is how many keys one provider may have, so that checking a token takes a bounded time.
const MaxKeys = 64

const (
	maxKeyID  = 256  // bytes
	maxPublic = 1500 // maximum length of Key.Public; enough for an 8192-bit RSA key
)

// Key is a public key of a provider.
type Key struct {
	ID     string `json:"kid"`    // may be empty
	Public string `json:"public"` // the public key in PKIX DER form, encoded as base64
}

// KeyOf returns the Key for a public key and its ID. It returns an error if that type or size of key may not sign
// tokens.
func KeyOf(id string, public crypto.PublicKey) (Key, error) {
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return Key{}, errKeyType
	}
	key := Key{ID: id, Public: base64.StdEncoding.EncodeToString(der)}
	_, err = key.Parse()
	return key, err
}

// Compare orders keys by their IDs, and keys with the same ID by their public key.
func Compare(a, b Key) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Public, b.Public)) }

var errKeyType = errors.New("expected an RSA key of 2048 to 8192 bits, or an ECDSA key on P-256")

// Parse decodes the key. It refuses a type or size of key that may not sign tokens.
func (k Key) Parse() (crypto.PublicKey, error) {
	if err := statement.CheckText(k.ID, maxKeyID); err != nil {
		return nil, fmt.Errorf("key id: %w", err)
	}
	if len(k.Public) > maxPublic {
		return nil, errKeyType
	}

	der, err := base64.StdEncoding.Strict().DecodeString(k.Public)
	if err != nil {
		return nil, err
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return nil, err
	}

	switch public := public.(type) {
	case *rsa.PublicKey:
		if bits := public.N.BitLen(); bits >= 2048 && bits <= 8192 {
			return public, nil
		}
	case *ecdsa.PublicKey:
		if public.Curve == elliptic.P256() {
			return public, nil
		}
	}
	return nil, errKeyType
}
