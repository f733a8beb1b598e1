package signtest

import (
	"crypto/ed25519"

	"filippo.io/age"
	"filippo.io/age/agessh"
)

// NewAgeIdentity returns a new X25519 key, which recordings accept under every policy version.
func NewAgeIdentity() (*age.X25519Identity, error) {
	//lint:ignore SA1019 Users have X25519 keys.
	return age.GenerateX25519Identity()
}

// Unsealer returns the key with which a broker that has an Ed25519 identity decrypts.
func Unsealer(identity ed25519.PrivateKey) age.Identity {
	key, err := agessh.NewEd25519Identity(identity)
	if err != nil {
		panic(err)
	}
	return key
}
