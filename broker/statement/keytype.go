package statement

import (
	"fmt"

	"golang.org/x/crypto/ssh"
)

// KeyType is a type of key that pim-ssh can generate, named as in ssh-keygen -t. *KeyType can be used as a command-line
// flag.
type KeyType string

// The key types that pim-ssh can generate.
const (
	Ed25519 KeyType = "ed25519"
	ECDSA   KeyType = "ecdsa" // P-256, for sites where FIPS forbids Ed25519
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
