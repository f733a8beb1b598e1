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
		if key, err := idtoken.ParseWebKey(value); err == nil {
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
