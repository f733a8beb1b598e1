package statement

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"errors"
	"fmt"
	"io"

	"golang.org/x/crypto/ssh"
)

// NewKey makes a private key in memory, and returns it with its public half.
func (t KeyType) NewKey(random io.Reader) (private crypto.Signer, public Key, err error) {
	switch t {
	case Ed25519:
		_, private, err = ed25519.GenerateKey(random)
	case ECDSA:
		private, err = ecdsa.GenerateKey(elliptic.P256(), random)
	default:
		err = fmt.Errorf("unknown key type %q", t)
	}
	if err != nil {
		return nil, "", fmt.Errorf("cannot create a key: %w", err)
	}
	public, err = KeyOfPublic(private.Public())
	return private, public, err
}

// KeyOfPublic is KeyOf for a public key of Go's crypto packages.
func KeyOfPublic(public crypto.PublicKey) (Key, error) {
	converted, err := ssh.NewPublicKey(public)
	if err != nil {
		return "", fmt.Errorf("public key: %w", err)
	}
	return KeyOf(converted)
}

// ParsePrivateKey parses an unencrypted private key in OpenSSH's format. It accepts the types that NewKey generates.
func ParsePrivateKey(data []byte) (crypto.Signer, error) {
	parsed, err := ssh.ParseRawPrivateKey(data)
	if err != nil {
		return nil, err
	}
	switch private := parsed.(type) {
	case *ed25519.PrivateKey:
		return *private, nil
	case *ecdsa.PrivateKey:
		if private.Curve == elliptic.P256() {
			return private, nil
		}
	}
	return nil, errors.New("not an ed25519 or ecdsa-p256 key")
}
