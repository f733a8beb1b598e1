package signtest

import "filippo.io/age"

// NewAgeIdentity returns a new key of the kind that recordings and backups are encrypted to.
func NewAgeIdentity() (*age.X25519Identity, error) {
	//lint:ignore SA1019 The released formats use X25519.
	return age.GenerateX25519Identity()
}
