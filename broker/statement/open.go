package statement

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// Flags in the signature of a security key.
const (
	flagPresence     = 0x01
	flagVerification = 0x04
)

// OpenAs checks that a proof is one well-formed message of B's kind, and that every signature on it is valid. It never
// decodes the payload as another kind. Anyone can make a valid signature, so the caller must then check whose keys
// signed. B must be the type of one kind, and not Body itself: use Open for that.
func OpenAs[B Body](p Proof) (B, Opened, error) {
	var none B
	if claimed := claimedKind(p.Payload); claimed != "" && claimed != none.kind() {
		return none, Opened{}, OtherKindError{Got: claimed, Want: none.kind()}
	}
	o, err := openCached(p, decodeAs[B])
	if err != nil {
		return none, Opened{}, err
	}
	return o.Body.(B), o, nil
}

// OtherKindError is returned for a payload that claims a different kind than the expected one. Nothing else about the
// payload has been checked.
type OtherKindError struct{ Got, Want Kind }

// Error names both kinds.
func (e OtherKindError) Error() string {
	return fmt.Sprintf("signed message: its kind is %s, not %s", e.Got, e.Want)
}

func openCached(p Proof, decode func([]byte) (Body, error)) (Opened, error) {
	if err := p.checkSize(); err != nil {
		return Opened{}, err
	}

	var err error
	o, known := verified.get(p)
	if !known {
		o, err = open(p, decode)
		if err == nil {
			verified.put(o, p)
		}
	} else if o.Body == nil { // only the signers were cached
		o.Body, err = decode(p.Payload)
	}
	return o, err
}

// signersChecker is implemented by message types that also check which keys signed them, such as Enrolment.
type signersChecker interface{ checkSigners([]Signer) error }

func open(p Proof, decode func([]byte) (Body, error)) (Opened, error) {
	b, err := decode(p.Payload)
	if err != nil {
		return Opened{}, fmt.Errorf("signed message: %w", err)
	}
	kind := b.kind()
	required, optional := kind.signatures()
	if n := len(p.Signatures); n < required || n > required+optional {
		return Opened{}, fmt.Errorf("%s: has %d signatures, expected %d", kind, n, required)
	}

	signedAs, signed, err := SignedBytes(b, p.Payload)
	if err != nil {
		return Opened{}, err
	}
	signers, err := OpenPayload(signedAs, Proof{Payload: signed, Signatures: p.Signatures})
	if err != nil {
		return Opened{}, err
	}

	if b, ok := b.(signersChecker); ok {
		if err := b.checkSigners(signers); err != nil {
			return Opened{}, fmt.Errorf("%s: %w", kind, err)
		}
	}
	return Opened{Hash: p.Hash(), Body: b, Signers: signers}, nil
}

// OpenPayload verifies all signatures on a message of the given kind, and returns the signers in order. No key may sign
// twice. Unlike OpenAs, it does not decode the payload, so it also works for policies, which package policy decodes.
func OpenPayload(kind Kind, p Proof) ([]Signer, error) {
	if err := p.checkSize(); err != nil {
		return nil, err
	}

	var signers []Signer
	for i, blob := range p.Signatures {
		s, err := verify(kind, p.Payload, blob)
		if err != nil {
			return nil, fmt.Errorf("%.20s: signature %d: %w", kind, i+1, err)
		}
		if slices.ContainsFunc(signers, func(t Signer) bool { return t.Key == s.Key }) {
			return nil, fmt.Errorf("%.20s: signature %d: %s signed twice", kind, i+1, s.Key.Fingerprint())
		}
		signers = append(signers, s)
	}
	return signers, nil
}

// verify checks one SSHSIG blob: its encoding, namespace, hash, key and algorithm, and last the signature itself.
func verify(kind Kind, payload, blob []byte) (Signer, error) {
	sig, err := sshsig.ParseSignature(blob)
	if err != nil {
		return Signer{}, err
	}

	byPasskey := sig.Signature.Format == PasskeyFormat
	key, err := KeyOf(sig.PublicKey)
	if err != nil && !byPasskey { // KeyOf refuses every passkey; verifyPasskey checks the key instead
		return Signer{}, err
	}
	if !bytes.Equal(sig.Marshal(), blob) {
		return Signer{}, errors.New("not in canonical form")
	}
	if sig.Namespace != kind.Namespace() {
		return Signer{}, fmt.Errorf("signed for namespace %.40q, not %q", sig.Namespace, kind.Namespace())
	}
	if sig.HashAlgorithm != sshsig.HashSHA512 {
		return Signer{}, fmt.Errorf("hash %s: expected sha512", sig.HashAlgorithm)
	}

	if byPasskey {
		return verifyPasskey(kind, payload, sig)
	}
	if !slices.Contains(formats(key), sig.Signature.Format) {
		return Signer{}, fmt.Errorf("algorithm %.40q does not match a key of type %s", sig.Signature.Format, key.Type())
	}
	s, err := readSecurityKeyFlags(key, sig.Signature.Rest)
	if err != nil {
		return Signer{}, err
	}

	verifications.Add(1)
	err = sshsig.Verify(bytes.NewReader(payload), sig, sig.PublicKey, sshsig.HashSHA512, kind.Namespace())
	if err != nil {
		return Signer{}, err
	}
	return s, nil
}

// formats returns the signature algorithms that a key may use. ssh-rsa (sha1) is not one of them.
func formats(k Key) []string {
	if k.Type() == ssh.KeyAlgoRSA {
		return []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	}
	return []string{k.Type()}
}

// readSecurityKeyFlags parses the bytes that follow a signature. A FIDO2 security key appends a flags byte and a
// four-byte counter, and other keys must append nothing. It fails if the flags show that the user did not touch the
// security key.
func readSecurityKeyFlags(k Key, rest []byte) (Signer, error) {
	if !k.SecurityKey() {
		if len(rest) != 0 {
			return Signer{}, fmt.Errorf("%d unexpected bytes after the signature", len(rest))
		}
		return Signer{Key: k}, nil
	}
	if len(rest) != 5 {
		return Signer{}, fmt.Errorf("%d bytes after the signature: expected 5, for the flags and the counter", len(rest))
	}
	s := Signer{Key: k, Presence: rest[0]&flagPresence != 0, Verified: rest[0]&flagVerification != 0}
	if !s.Presence {
		return Signer{}, errors.New("the security key was not touched when it signed")
	}
	return s, nil
}
