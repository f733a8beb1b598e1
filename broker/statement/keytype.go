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

// KeyType is a type of key that pim-ssh makes, by its name in ssh-keygen -t. A pointer to it is a command's flag.
type KeyType string

// The closed set of key types.
const (
	Ed25519 KeyType = "ed25519"
	ECDSA   KeyType = "ecdsa" // on P-256, for where FIPS forbids Ed25519
)

// Set parses a key type.
func (t *KeyType) Set(name string) error {
	if KeyType(name) != Ed25519 && KeyType(name) != ECDSA {
		return fmt.Errorf("unknown key type %.40q: expected ed25519 or ecdsa", name)
	}
	*t = KeyType(name)
	return nil
}

// String returns the name.
func (t KeyType) String() string { return string(t) }

// Type names the value in help texts.
func (KeyType) Type() string { return "TYPE" }

// Algorithm returns the type as ssh writes it, and as Key.Type returns it.
func (t KeyType) Algorithm() string {
	return map[KeyType]string{Ed25519: ssh.KeyAlgoED25519, ECDSA: ssh.KeyAlgoECDSA256}[t]
}

// CertificateAlgorithm returns ssh's name for the certificate of such a key.
func (t KeyType) CertificateAlgorithm() string { return t.Algorithm() + "-cert-v01@openssh.com" }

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

// ParsePrivateKey reads a key that NewKey made from OpenSSH's format, without a passphrase.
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
