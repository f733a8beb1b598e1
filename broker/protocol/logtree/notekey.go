package logtree

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"golang.org/x/crypto/ssh"
	"golang.org/x/mod/sumdb/note"

	"pim-ssh/broker/statement"
)

// Signature types of the C2SP signed-note format.
const (
	typeEd25519 = "\x01"
	typeMLDSA44 = "\x06"                  // covers only a checkpoint's first three lines
	typeOurs    = "\xffpim-ssh/ml-dsa-44" // a private type: ML-DSA-44 over the whole text, with an empty context
)

// keyHash returns the key ID of the signed-note format.
func keyHash(name, signatureType string, key ssh.PublicKey) uint32 {
	var wire struct{ Type, Raw string }
	_ = ssh.Unmarshal(key.Marshal(), &wire) // both types of log key have this form
	sum := sha256.Sum256([]byte(name + "\n" + signatureType + wire.Raw))
	return binary.BigEndian.Uint32(sum[:])
}

// noteVerifier verifies notes that a broker's log key signed.
type noteVerifier struct {
	name string
	key  ssh.PublicKey
}

func verifier(origin string, key statement.Key) (note.Verifier, error) {
	public := key.Public()
	if public == nil {
		return nil, fmt.Errorf("log key %.40q is not a public key", string(key))
	}
	if err := key.CheckUse(statement.ForBroker); err != nil {
		return nil, fmt.Errorf("log key: %w", err)
	}
	return noteVerifier{origin, public}, nil
}

func (v noteVerifier) Name() string { return v.name }

func (v noteVerifier) KeyHash() uint32 {
	if v.key.Type() == ssh.KeyAlgoED25519 {
		return keyHash(v.name, typeEd25519, v.key)
	}
	return keyHash(v.name, typeOurs, v.key)
}

func (v noteVerifier) Verify(text, signature []byte) bool {
	return v.key.Verify(text, &ssh.Signature{Format: v.key.Type(), Blob: signature}) == nil
}

// noteSigner signs notes with an ssh key, which may live in an ssh-agent.
type noteSigner struct {
	note.Verifier
	key ssh.Signer
}

func (s noteSigner) Sign(text []byte) ([]byte, error) {
	signature, err := s.key.Sign(nil, text)
	if err != nil {
		return nil, err
	}
	return signature.Blob, nil
}
