package simulate

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"io"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// plainKey returns an ordinary SSH key for use in the simulation. The same name always gives the same key.
func plainKey(name string) ssh.Signer {
	signer, err := ssh.NewSignerFromKey(private("plain " + name))
	if err != nil {
		panic(err) // ssh supports every ed25519 key
	}
	return signer
}

// securityKey returns a simulated hardware security key, which is derived from the name. Its signatures say that the
// user touched the key and was verified, as with a PIN.
func securityKey(name string) ssh.Signer {
	key := private("touched " + name)
	public, err := ssh.ParsePublicKey(ssh.Marshal(struct {
		Type        string
		Point       []byte
		Application string
	}{ssh.KeyAlgoSKED25519, key.Public().(ed25519.PublicKey), application}))
	if err != nil {
		panic(err) // cannot happen, because the key was marshalled above
	}
	return softKey{key, public}
}

func private(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte("pim-ssh policy test: " + name))
	return ed25519.NewKeyFromSeed(seed[:])
}

const application = "ssh:"

// softKey is a security key in software.
type softKey struct {
	private ed25519.PrivateKey
	public  ssh.PublicKey
}

// PublicKey returns the public half.
func (k softKey) PublicKey() ssh.PublicKey { return k.public }

// Sign signs like a security key that was touched and has verified its holder.
func (k softKey) Sign(_ io.Reader, data []byte) (*ssh.Signature, error) {
	const touchedAndVerified = 0x01 | 0x04
	rest := binary.BigEndian.AppendUint32([]byte{touchedAndVerified}, 1)
	app := sha256.Sum256([]byte(application))
	message := sha256.Sum256(data)
	signed := append(append(app[:], rest...), message[:]...)
	return &ssh.Signature{Format: ssh.KeyAlgoSKED25519, Blob: ed25519.Sign(k.private, signed), Rest: rest}, nil
}

func publicOf(signer ssh.Signer) statement.Key {
	key, err := statement.KeyOf(signer.PublicKey())
	if err != nil {
		panic(err) // both kinds of throw-away keys are valid
	}
	return key
}
