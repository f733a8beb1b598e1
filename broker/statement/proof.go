package statement

import (
	"bytes"
	"fmt"
	"slices"
)

// Limits of a proof, checked before anything inside is parsed.
const (
	MaxSignatures = 64
	maxSignature  = 4 << 10  // bytes of one SSHSIG blob
	MaxPolicy     = 1 << 20  // bytes of a policy's payload, the only kind that may be longer than MaxPayload
	MaxProof      = 17 << 17 // bytes of a proof's JSON
)

// Proof is one signed message as it is sent and stored: the exact signed bytes, and signatures that may not have been
// verified yet. It is not the same as a "grant proof" (broker.Dossier), which consists of several such messages.
//
// In JSON, both fields use standard base64. Each signature is a binary SSHSIG blob, which `ssh-keygen -Y sign` prints
// in base64 between its BEGIN and END lines.
type Proof struct {
	Payload    []byte   `json:"payload"`
	Signatures [][]byte `json:"signatures"`
}

// Signer is a key that made a valid signature, with the flags of a security key (false for other keys).
type Signer struct {
	Key      Key
	Presence bool // the security key was touched (flag 0x01), which verification requires
	Verified bool // the security key checked a PIN or biometric (flag 0x04)

	Origin string // the web origin at which a passkey signed; empty for other keys
	Synced bool   // the key is a passkey that may be synced to other devices (flag 0x08)
}

// ByPasskey reports whether a passkey signed.
func (s Signer) ByPasskey() bool { return s.Origin != "" }

// Opened is a well-formed message with valid signatures. Package broker decides whether those keys may sign it.
type Opened struct {
	Hash    Hash     // hash of the payload, which identifies the message
	Body    Body     // the decoded message; always a struct such as Request, never a pointer
	Signers []Signer // in the order of Proof.Signatures, at least one, distinct keys
}

// ParseProof reads a proof's JSON strictly. It verifies no signature; OpenAs does.
func ParseProof(data []byte) (Proof, error) {
	if len(data) > MaxProof {
		return Proof{}, fmt.Errorf("proof: %d bytes is over the limit of %d", len(data), MaxProof)
	}
	var p Proof
	if err := DecodeStrict(data, &p); err != nil {
		return Proof{}, fmt.Errorf("proof: %w", err)
	}
	if err := p.checkSize(); err != nil {
		return Proof{}, err
	}
	return p, nil
}

// Hash returns the hash of the payload. It leaves out the signatures, because a valid signature can be altered into
// another valid one, which would give the same message a different hash.
func (p Proof) Hash() Hash { return HashOf(p.Payload) }

// Add returns the proof with more signatures over the same payload, without repetitions.
func (p Proof) Add(signatures ...[]byte) Proof {
	sum := Proof{Payload: p.Payload, Signatures: slices.Clone(p.Signatures)}
	for _, s := range signatures {
		if !slices.ContainsFunc(sum.Signatures, func(t []byte) bool { return bytes.Equal(s, t) }) {
			sum.Signatures = append(sum.Signatures, s)
		}
	}
	return sum
}

// checkSize checks the limits that all kinds share.
func (p Proof) checkSize() error {
	if len(p.Payload) == 0 || len(p.Payload) > MaxPolicy {
		return fmt.Errorf("proof: the payload has %d bytes, but must have 1 to %d", len(p.Payload), MaxPolicy)
	}
	if n := len(p.Signatures); n == 0 || n > MaxSignatures {
		return fmt.Errorf("proof: has %d signatures, but must have 1 to %d", n, MaxSignatures)
	}
	for _, s := range p.Signatures {
		if len(s) == 0 || len(s) > maxSignature {
			return fmt.Errorf("proof: a signature has %d bytes, but must have 1 to %d", len(s), maxSignature)
		}
	}
	return nil
}
