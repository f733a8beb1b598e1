// Package agekey creates and parses the age keys that stored data is encrypted to: recordings, backups and TOTP
// secrets. New keys are hybrid (ML-KEM and X25519), and a list of keys that age could not encrypt to at once is refused.
// Everything is in agekey.go.
package agekey

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
)

// New creates a hybrid key, which combines ML-KEM-768 with X25519.
func New() (identity *age.HybridIdentity, err error) {
	// Under GODEBUG=fips140=only, age would look for a valid X25519 key for ever.
	fips140.WithoutEnforcement(func() { identity, err = age.GenerateHybridIdentity() })
	return identity, err
}

// IsHybrid reports whether a public key is post-quantum. Any other is an X25519 key.
func IsHybrid[T ~string](key T) bool { return strings.HasPrefix(string(key), "age1pq1") }

// Short lists public keys for display. It abbreviates hybrid ones, which have 1959 characters.
func Short[T ~string](keys ...T) string {
	var all []string
	for _, key := range keys {
		if IsHybrid(key) && len(key) > 32 {
			key = key[:24] + "…" + key[len(key)-8:]
		}
		all = append(all, string(key))
	}
	return strings.Join(all, ", ")
}

// ErrMixed means that a file cannot be encrypted to a list of keys, because it would then not be post-quantum.
var ErrMixed = errors.New("age cannot mix post-quantum keys (age1pq1…) with older ones: replace all of them at once")

// Parse parses the public keys that one file is encrypted to. Its errors do not quote a key, which may be secret.
func Parse[T ~string](keys ...T) (all []age.Recipient, _ error) {
	for _, key := range keys {
		//lint:ignore SA1019 Users have X25519 keys.
		found, err := age.ParseRecipients(strings.NewReader(string(key)))
		switch {
		case strings.Contains(strings.ToUpper(string(key)), "AGE-SECRET-KEY"):
			return nil, errors.New("this is a secret key: use its public key instead, which age-keygen -y prints")
		case err != nil || len(found) != 1:
			return nil, errors.New("expected a complete age public key (age1…), as printed by pim-ssh audit keygen")
		}
		all = append(all, found[0])
		if IsHybrid(fmt.Sprint(found[0])) != IsHybrid(fmt.Sprint(all[0])) {
			return nil, ErrMixed
		}
	}
	return all, nil
}

// PublicKey returns the public key of a secret key that age.ParseIdentities has read.
func PublicKey(identity age.Identity) string {
	switch identity := identity.(type) {
	case *age.HybridIdentity:
		return identity.Recipient().String()
	case *age.X25519Identity:
		return identity.Recipient().String()
	}
	return ""
}
