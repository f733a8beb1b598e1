package generate

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"io"
	"sync"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Key is a key pair, with the flags that its signatures carry. The same name always gives the same pair.
type Key struct {
	Public     statement.Key
	Touch, PIN bool // the flags that a security key or passkey reports

	Origin string // for a passkey, the URL of the page that requests the signature
	// For a passkey: whether it can be copied to other devices, and whether it is used inside another site's frame.
	Synced, Framed bool

	name   string
	signer ssh.Signer

	isWeak       bool // signatures are not recorded, so the model treats them as invalid
	extraFlags   byte // additional authenticator flags for a passkey
	hasTopOrigin bool // If Framed is set, signal the frame with WebAuthn's topOrigin field instead of its crossOrigin field.
}

// keyPool caches every generated Key, both by keyName and by public key.
var keyPool sync.Map

type keyName struct{ kind, name string }

func pooledKey(kind, name string, create func() Key) Key {
	if k, isMade := keyPool.Load(keyName{kind, name}); isMade {
		return k.(Key)
	}
	k := create()
	k.name = name
	k.Public = statement.Key(bytes.TrimSpace(ssh.MarshalAuthorizedKey(k.signer.PublicKey())))
	keyPool.Store(k.Public, k)
	keyPool.Store(keyName{kind, name}, k)
	return k
}

// newTypes lists the keys that have a type from policy version 9. They are few, because P-384 and P-521 are slow.
var newTypes = map[string]string{
	"b1 identity": ssh.KeyAlgoMLDSA44, "b1 log": ssh.KeyAlgoMLDSA44, "b1 ca": ssh.KeyAlgoECDSA384,
	"custodian c1": ssh.KeyAlgoECDSA384, "custodian c2": ssh.KeyAlgoECDSA521,
	"pool app": ssh.KeyAlgoECDSA384, "laptop alice": ssh.KeyAlgoECDSA384, "hook": ssh.KeyAlgoMLDSA44Ed25519,
}

// PlainKey returns an ordinary key, which is Ed25519 unless newTypes lists it. The same name always gives the same key.
func PlainKey(name string) Key {
	if algorithm, isNew := newTypes[name]; isNew {
		return newTypeKey(algorithm, name)
	}
	return Ed25519Key(name)
}

func newTypeKey(algorithm, name string) Key {
	return pooledKey(algorithm, name, func() Key { return Key{signer: signtest.NewType(algorithm, name)} })
}

// Ed25519Key is PlainKey for policies of any version.
func Ed25519Key(name string) Key {
	return pooledKey("ed25519", name, func() Key { return Key{signer: signtest.Ed25519(name)} })
}

// SecurityKey returns a simulated hardware security key, derived from the name. Its signatures say that the user
// touched the key and entered a PIN.
func SecurityKey(name string) Key {
	return pooledKey("sk-ed25519", name, func() Key {
		return Key{Touch: true, PIN: true, signer: signtest.SecurityEd25519("security key " + name)}
	})
}

// Passkey returns a simulated passkey for the mobile approval server, derived from the name.
func Passkey(name string) Key {
	return pooledKey("passkey", name, func() Key {
		return Key{Touch: true, PIN: true, Origin: string(Page), signer: signtest.NewPasskey(name, string(Page))}
	})
}

func ecdsaKey(name string) Key {
	return pooledKey("ecdsa", name, func() Key { return Key{signer: signtest.ECDSA(name)} })
}

func ecdsaSecurityKey(name string) Key {
	return pooledKey("sk-ecdsa", name, func() Key {
		return Key{Touch: true, PIN: true, signer: signtest.SecurityECDSA("security key " + name)}
	})
}

// rsaKey returns the one valid RSA key that users can have. RSA is slow, so few generated policies include the key.
func rsaKey() Key {
	return pooledKey("rsa", "", func() Key { return Key{signer: signtest.RSA(3072)} })
}

func shortRSAKey() Key {
	return pooledKey("rsa", "short", func() Key { return Key{signer: signtest.RSA(2048), isWeak: true} })
}

// sha1RSAKey returns rsaKey, but signing with the SHA-1 algorithm ssh-rsa.
func sha1RSAKey() Key {
	k := rsaKey()
	k.signer = sha1Signer{k.signer.(ssh.AlgorithmSigner)}
	k.isWeak = true
	return k
}

type sha1Signer struct{ ssh.AlgorithmSigner }

func (s sha1Signer) SignWithAlgorithm(random io.Reader, data []byte, _ string) (*ssh.Signature, error) {
	return s.AlgorithmSigner.SignWithAlgorithm(random, data, ssh.KeyAlgoRSA)
}

// KeyFor returns the key pair for a public key that this package generated.
func KeyFor(public statement.Key) Key {
	k, isMade := keyPool.Load(public)
	if !isMade {
		panic(fmt.Sprintf("key %q was not generated", public))
	}
	return k.(Key)
}

// Signer returns an ssh.Signer whose signatures carry the key's flags, such as Touch and PIN. Using it directly does
// not record the signatures for the model.
func (k Key) Signer() ssh.Signer {
	flags := when(k.Touch, signtest.Presence) | when(k.PIN, signtest.Verification)
	switch signer := k.signer.(type) {
	case signtest.SecurityKey:
		return signer.WithFlags(flags)
	case signtest.Passkey:
		signer.Origin = k.Origin
		signer.Flags = flags | k.extraFlags | when(k.Synced, signtest.Synced)
		signer.After = fmt.Sprintf(`,"crossOrigin":%t}`, k.Framed)
		if k.Framed && k.hasTopOrigin {
			signer.After = `,"topOrigin":"https://evil.test"}`
		}
		return signer
	}
	return k.signer
}

// Private returns the private half of an Ed25519Key.
func (k Key) Private() ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(k.name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func (k Key) isPasskey() bool { return k.Origin != "" }

func (k Key) isSecurityKey() bool { return k.Public.SecurityKey() && !k.isPasskey() }

func (k Key) sign(kind statement.Kind, hash sshsig.HashAlgorithm, payload []byte) []byte {
	return must(sshsig.Sign(bytes.NewReader(payload), k.Signer(), hash, namespaceOf(kind))).Marshal()
}

func namespaceOf(kind statement.Kind) string { return string(kind) + "@pim-ssh" }
