// Package issuer fetches the signing keys of an identity provider.
//
// It authenticates the provider by TLS alone, and selects the keys that may sign tokens. It never reads a token and
// caches nothing: each caller decides how long to trust a key. Read fetch.go first.
package issuer

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/protocol/idtoken"
)

// MaxKeySet is the largest key set in bytes.
const MaxKeySet = 256 << 10

// ErrNoUsableKey says that the provider answered, but must be configured to sign with another kind of key.
var ErrNoUsableKey = errors.New("the key set has no key for RS256 or ES256")

// ParseKeySet reads a JSON Web Key Set, and returns its keys that may sign tokens, sorted. Providers list other keys
// too, such as for encryption; those are left out.
func ParseKeySet(data []byte) ([]idtoken.Key, error) {
	if len(data) > MaxKeySet {
		return nil, fmt.Errorf("the key set has more than %d bytes", MaxKeySet)
	}

	var set struct {
		Keys []jsontext.Value `json:"keys"`
	}
	if err := json.Unmarshal(data, &set); err != nil || set.Keys == nil {
		return nil, errors.New("it is not a JSON Web Key Set: use the URL that the identity provider's " +
			"openid-configuration gives as jwks_uri, and check that the provider has a signing key")
	}
	if len(set.Keys) > idtoken.MaxKeys {
		return nil, fmt.Errorf("the key set has %d keys, and the limit is %d", len(set.Keys), idtoken.MaxKeys)
	}

	var keys []idtoken.Key
	unusable := errors.New("it is empty")
	for _, value := range set.Keys {
		if key, err := ParseKey(value); err == nil {
			keys = append(keys, key)
		} else {
			unusable = err
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: %.200q", ErrNoUsableKey, unusable.Error())
	}

	slices.SortFunc(keys, idtoken.Compare)
	return slices.Compact(keys), nil
}

// webKey holds only the fields of a JSON Web Key that we need. Other fields, such as x5c and x5t, are deliberately
// ignored, because providers often publish malformed values for them.
type webKey struct {
	Type  string `json:"kty"`
	ID    string `json:"kid"`
	Use   string `json:"use"`
	Curve string `json:"crv"`
	N     string `json:"n"`
	E     string `json:"e"`
	X     string `json:"x"`
	Y     string `json:"y"`
	D     string `json:"d"`
}

// toBase64URL converts the padded or standard base64 that some providers publish.
var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// ParseKey reads one JSON Web Key that may sign tokens.
func ParseKey(data []byte) (idtoken.Key, error) {
	var key webKey
	err := json.Unmarshal(data, &key)
	switch {
	case err != nil:
		return idtoken.Key{}, err
	case key.Use != "" && key.Use != "sig":
		return idtoken.Key{}, fmt.Errorf("its use is %.20q, not sig", key.Use)
	case key.D != "":
		return idtoken.Key{}, errors.New("its private half is published, so anyone can sign with it")
	}

	for _, number := range []*string{&key.N, &key.E, &key.X, &key.Y} {
		*number = toBase64URL.Replace(*number)
	}
	data, _ = json.Marshal(key, json.OmitZeroStructFields(true)) // cannot fail, because the strings were just decoded
	var jwk jose.JSONWebKey
	if err := jwk.UnmarshalJSON(data); err != nil {
		return idtoken.Key{}, err
	}
	return idtoken.KeyOf(jwk.KeyID, jwk.Key)
}
