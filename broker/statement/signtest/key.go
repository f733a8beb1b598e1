package signtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/sha512"
	"embed"
	"encoding/pem"
	"fmt"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

//go:embed testdata/*.key
var rsaKeys embed.FS

// Key is an ordinary SSH key pair, as opposed to a security key. Tests can write its private key to a file.
type Key struct {
	ssh.AlgorithmSigner
	private crypto.PrivateKey
}

// Ed25519 returns the ed25519 key for a name.
func Ed25519(name string) Key {
	seed := sha256.Sum256([]byte(name))
	return keyOf(ed25519.NewKeyFromSeed(seed[:]))
}

// ECDSA returns the ecdsa-p256 key for a name.
func ECDSA(name string) Key { return keyOf(ecdsaKey(name)) }

// NewType returns the key for a name in one of the algorithms that policy version 9 has added.
func NewType(algorithm, name string) Key {
	seed := sha512.Sum512([]byte(name))
	var private crypto.PrivateKey
	var err error
	switch algorithm {
	case ssh.KeyAlgoECDSA384:
		private = P384(name)
	case ssh.KeyAlgoECDSA521:
		private, err = ecdsa.ParseRawPrivateKey(elliptic.P521(), append([]byte{0, 0}, seed[:]...))
	case ssh.KeyAlgoMLDSA44:
		private, _, err = statement.MLDSA44.FromSeed(seed[:statement.SeedSize])
	default:
		private, err = ssh.NewCompositePrivateKey(algorithm, seed[:])
	}
	if err != nil {
		panic(err)
	}
	return keyOf(private)
}

// RSA returns a fixed RSA key of 3072 or 2048 bits. The 2048-bit key is too weak for signed messages.
func RSA(bits int) Key {
	file, err := rsaKeys.ReadFile(fmt.Sprintf("testdata/rsa%d.key", bits))
	if err != nil {
		panic(err)
	}
	private, err := ssh.ParseRawPrivateKey(file)
	if err != nil {
		panic(err)
	}
	return keyOf(private)
}

// Public returns the public key as signed messages contain it. It panics on a key type that they do not accept.
func Public(signer ssh.Signer) statement.Key {
	key, err := statement.KeyOf(signer.PublicKey())
	if err != nil {
		panic(err)
	}
	return key
}

// PEM returns the private half as ssh-keygen writes it, without passphrase.
func (k Key) PEM() []byte {
	block, err := ssh.MarshalPrivateKey(k.private, "")
	if err != nil {
		panic(err)
	}
	return pem.EncodeToMemory(block)
}

// AllTypes returns one signer of each key type that OpenSSH 9.2 knows, keyed by a short name of the type.
func AllTypes(name string) map[string]ssh.Signer {
	return map[string]ssh.Signer{
		"ed25519":    Ed25519(name),
		"ecdsa-p256": ECDSA(name),
		"ecdsa-p384": NewType(ssh.KeyAlgoECDSA384, name),
		"ecdsa-p521": NewType(ssh.KeyAlgoECDSA521, name),
		"rsa-3072":   RSA(3072),
		"sk-ed25519": SecurityEd25519(name),
		"sk-ecdsa":   SecurityECDSA(name),
	}
}

func keyOf(private crypto.PrivateKey) Key {
	s, err := ssh.NewSignerFromKey(private)
	if err != nil {
		panic(err)
	}
	return Key{s.(ssh.AlgorithmSigner), private}
}

func ecdsaKey(name string) *ecdsa.PrivateKey {
	d := sha256.Sum256([]byte(name))
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), d[:])
	if err != nil {
		panic(err)
	}
	return private
}

// P384 returns the ecdsa-p384 private key for a name.
func P384(name string) *ecdsa.PrivateKey {
	d := sha512.Sum384([]byte(name))
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P384(), d[:])
	if err != nil {
		panic(err)
	}
	return private
}
