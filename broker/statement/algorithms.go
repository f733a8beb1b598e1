package statement

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// KeyType is a type of key that pim-ssh can generate, as ssh and Key.Type name it. *KeyType can be used as a
// command-line flag.
type KeyType string

// The key types that pim-ssh can generate.
const (
	Ed25519 KeyType = ssh.KeyAlgoED25519
	P256    KeyType = ssh.KeyAlgoECDSA256
	P384    KeyType = ssh.KeyAlgoECDSA384
	MLDSA44 KeyType = ssh.KeyAlgoMLDSA44
)

// Set parses the name of a key type in ssh-keygen -t, where ecdsa means P-384.
func (t *KeyType) Set(name string) error {
	if *t = map[string]KeyType{"ed25519": Ed25519, "ecdsa": P384}[name]; *t == "" {
		return fmt.Errorf("unknown key type %.40q: expected ed25519 or ecdsa", name)
	}
	return nil
}

// Flag is the inverse of Set.
func (t KeyType) Flag() string {
	if t == Ed25519 {
		return "ed25519"
	}
	return "ecdsa"
}

// String returns ssh's name.
func (t KeyType) String() string { return string(t) }

// Type names the value in help texts.
func (KeyType) Type() string { return "TYPE" }

// CertificateAlgorithm returns ssh's name for the certificate of such a key.
func (t KeyType) CertificateAlgorithm() string { return string(t) + "-cert-v01@openssh.com" }

// Use is a set of purposes for a key.
type Use int

// The purposes of a key.
const (
	ForUser    Use = 1 << iota // signs as a user, a hook or a pool
	ForOpenSSH                 // every supported OpenSSH can check it: a CA, a grant's key, or a custodian's
	ForHost                    // a host's identity in TLS, or the key of its token
	ForBroker                  // a broker's identity in TLS, or its log key
)

type algorithm struct {
	name     string
	uses     Use
	is256Bit bool // it rests on a 256-bit curve alone
	isNew    bool // it needs policy version 9 and rules version 11, because release 0.7.0 refuses it
}

// algorithms lists every accepted type of key.
var algorithms = []algorithm{
	{name: ssh.KeyAlgoED25519, uses: ForUser | ForOpenSSH | ForHost | ForBroker, is256Bit: true},
	{name: ssh.KeyAlgoECDSA384, uses: ForUser | ForOpenSSH | ForHost, isNew: true},
	{name: ssh.KeyAlgoMLDSA44, uses: ForBroker, isNew: true},
	{name: ssh.KeyAlgoMLDSA44Ed25519, uses: ForUser, isNew: true},
	{name: ssh.KeyAlgoECDSA521, uses: ForUser | ForOpenSSH, isNew: true},
	{name: ssh.KeyAlgoECDSA256, uses: ForUser | ForOpenSSH | ForHost, is256Bit: true},
	{name: ssh.KeyAlgoRSA, uses: ForUser | ForOpenSSH},
	{name: ssh.KeyAlgoSKED25519, uses: ForUser | ForOpenSSH, is256Bit: true},
	{name: ssh.KeyAlgoSKECDSA256, uses: ForUser | ForOpenSSH, is256Bit: true},
}

// algorithmNamed returns the zero value for a type that is not accepted.
func algorithmNamed(name string) algorithm {
	if i := slices.IndexFunc(algorithms, func(a algorithm) bool { return a.name == name }); i >= 0 {
		return algorithms[i]
	}
	return algorithm{}
}

// Is reports whether the key has the given type.
func (k Key) Is(t KeyType) bool { return k.Type() == string(t) }

// Is256Bit reports whether breaking a 256-bit curve would break the key.
func (k Key) Is256Bit() bool { return algorithmNamed(k.Type()).is256Bit }

// IsNewType reports whether release 0.7.0 refuses the key's type.
func (k Key) IsNewType() bool { return algorithmNamed(k.Type()).isNew }

// CheckUse returns an error unless the key's type has one of the given purposes.
func (k Key) CheckUse(use Use) error {
	if algorithmNamed(k.Type()).uses&use != 0 {
		return nil
	}
	var names []string
	for _, a := range algorithms {
		if a.uses&use != 0 {
			names = append(names, a.name)
		}
	}
	return fmt.Errorf("the key type is %s, but must be %s", k.Type(), strings.Join(names, " or "))
}

// Parse is ParseKey for a key that must have one of these purposes.
func (use Use) Parse(s string) (Key, error) {
	key, err := ParseKey(s)
	if err != nil {
		return "", err
	}
	return key, key.CheckUse(use)
}
