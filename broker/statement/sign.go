package statement

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// Sign validates and encodes the body, signs it with each signer, and verifies the result unless that is slow.
// Verifying catches faulty signers, such as an ssh-agent that used a different key or a security key that was not touched.
func Sign(b Body, signers ...ssh.Signer) (Proof, error) {
	payload, err := Encode(b)
	if err != nil {
		return Proof{}, err
	}
	p, err := signAll(b.Header().Kind, payload, signers...)
	if err != nil {
		return Proof{}, err
	}
	// The new types are slow to verify and have no flags to check, so leave their signatures to the receiver.
	if required, _ := b.kind().signatures(); required == 1 && len(signers) == 1 && textOf(signers[0].PublicKey()).IsNewType() {
		_, err = decodeAny(payload)
	} else {
		_, err = open(p, decodeAny)
	}
	if err != nil {
		return Proof{}, err
	}
	return p, nil
}

// SignPayload signs raw bytes as a message of the given kind, and verifies the new signatures. Unlike Sign, it does not
// validate the payload. It is used for policies, which package policy validates.
func SignPayload(kind Kind, payload []byte, signers ...ssh.Signer) (Proof, error) {
	p, err := signAll(kind, payload, signers...)
	if err == nil {
		_, err = OpenPayload(kind, p)
	}
	if err != nil {
		return Proof{}, err
	}
	return p, nil
}

func signAll(kind Kind, payload []byte, signers ...ssh.Signer) (Proof, error) {
	if len(signers) == 0 {
		return Proof{}, fmt.Errorf("%.20s: no key to sign with", kind)
	}
	p := Proof{Payload: payload}
	for _, s := range signers {
		blob, err := signOne(kind, payload, s)
		if err != nil {
			return Proof{}, fmt.Errorf("%.20s: cannot sign: %w", kind, err)
		}
		p.Signatures = append(p.Signatures, blob)
	}
	return p, nil
}

func signOne(kind Kind, payload []byte, signer ssh.Signer) ([]byte, error) {
	if signer == nil {
		return nil, errors.New("no signer")
	}
	if _, err := KeyOf(signer.PublicKey()); err != nil && (signer.PublicKey() == nil || !textOf(signer.PublicKey()).IsPasskey()) {
		return nil, err
	}
	sig, err := sshsig.Sign(bytes.NewReader(payload), signer, sshsig.HashSHA512, kind.Namespace())
	if err != nil {
		return nil, err
	}
	return sig.Marshal(), nil
}
