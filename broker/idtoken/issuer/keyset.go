// Package issuer fetches the signing keys of an identity provider. Brokers, hosts and the client all use it.
//
// It authenticates the provider by TLS alone, and selects the keys that may sign tokens. It never reads a token and
// caches nothing: each caller decides how long to trust a key. Read fetch.go first.
package issuer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"pim-ssh/broker/idtoken"
)

// MaxKeySet is the largest key set in bytes.
const MaxKeySet = 256 << 10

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
			"openid-configuration gives as jwks_uri")
	}
	if len(set.Keys) > idtoken.MaxKeys {
		return nil, fmt.Errorf("the key set has %d keys, and the limit is %d", len(set.Keys), idtoken.MaxKeys)
	}
	var keys []idtoken.Key
	for _, value := range set.Keys {
		if key, err := ParseKey(value); err == nil {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("the key set has no key for RS256 or ES256")
	}
	slices.SortFunc(keys, idtoken.Compare)
	return slices.Compact(keys), nil
}

// ParseKey reads one JSON Web Key that may sign tokens.
func ParseKey(data []byte) (idtoken.Key, error) {
	var jwk jose.JSONWebKey
	if err := jwk.UnmarshalJSON(data); err != nil {
		return idtoken.Key{}, err
	}
	if jwk.Use != "" && jwk.Use != "sig" {
		return idtoken.Key{}, fmt.Errorf("its use is %.20q, not sig", jwk.Use)
	}
	return idtoken.KeyOf(jwk.KeyID, jwk.Key)
}
