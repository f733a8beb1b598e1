package statement

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/mldsa"
	"crypto/sha512"
	"errors"
	"fmt"
	"io"

	"golang.org/x/crypto/ssh"
)

// SeedSize is the length of the secret from which a key of any type is derived.
const SeedSize = 32

// NewSeed returns a random secret for FromSeed.
func NewSeed(random io.Reader) ([]byte, error) {
	seed := make([]byte, SeedSize)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, fmt.Errorf("cannot create a key: %w", err)
	}
	return seed, nil
}

// NewKey makes a private key in memory, and returns it with its public half.
func (t KeyType) NewKey(random io.Reader) (private crypto.Signer, public Key, err error) {
	seed, err := NewSeed(random)
	if err != nil {
		return nil, "", err
	}
	return t.FromSeed(seed)
}

// FromSeed derives a private key, and returns it with its public half. Token files, join codes and sessions store only
// the seed, so the derivation must never change.
func (t KeyType) FromSeed(seed []byte) (private crypto.Signer, public Key, err error) {
	if len(seed) != SeedSize {
		return nil, "", fmt.Errorf("a key's seed has %d bytes: expected %d", len(seed), SeedSize)
	}
	switch t {
	case Ed25519:
		private = ed25519.NewKeyFromSeed(seed)
	case P256:
		private, err = deriveECDSA(elliptic.P256(), seed)
	case P384:
		private, err = deriveECDSA(elliptic.P384(), seed)
	case MLDSA44:
		private, err = mldsa.NewPrivateKey(mldsa.MLDSA44(), seed)
	default:
		err = fmt.Errorf("unknown key type %q", t)
	}
	if err != nil {
		return nil, "", fmt.Errorf("cannot create a key: %w", err)
	}
	public, err = KeyOfPublic(private.Public())
	return private, public, err
}

// deriveECDSA fails if the derived number exceeds the curve's order. That happens for one seed in 2^32 with P-256, and
// one in 2^194 with P-384.
func deriveECDSA(curve elliptic.Curve, seed []byte) (*ecdsa.PrivateKey, error) {
	scalar, err := hkdf.Key(sha512.New384, seed, nil, "pim-ssh: "+curve.Params().Name+" key", curve.Params().BitSize/8)
	if err != nil {
		return nil, err
	}
	return ecdsa.ParseRawPrivateKey(curve, scalar)
}

// SignerFromSeed returns the private half of k, which KeyType.FromSeed derived from the seed.
func (k Key) SignerFromSeed(seed []byte) (ssh.Signer, error) {
	private, public, err := KeyType(k.Type()).FromSeed(seed)
	if err != nil || public != k {
		return nil, errors.New("the secret does not belong to the key")
	}
	return ssh.NewSignerFromSigner(private)
}

// KeyOfPublic is KeyOf for a public key of Go's crypto packages.
func KeyOfPublic(public crypto.PublicKey) (Key, error) {
	converted, err := ssh.NewPublicKey(public)
	if err != nil {
		return "", fmt.Errorf("public key: %w", err)
	}
	return KeyOf(converted)
}

// ParsePrivateKey parses an unencrypted private key in OpenSSH's format or PKCS #8.
func ParsePrivateKey(data []byte) (crypto.Signer, error) {
	parsed, err := ssh.ParseRawPrivateKey(data)
	if err != nil {
		return nil, err
	}
	switch private := parsed.(type) {
	case *ed25519.PrivateKey:
		return *private, nil
	case crypto.Signer:
		return private, nil
	}
	return nil, errors.New("not a signing key")
}
