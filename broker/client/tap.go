package client

import (
	"encoding/asn1"
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"math/big"
	"strings"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Tap is the response of navigator.credentials.get, as the browser gives it.
type Tap struct {
	AuthenticatorData []byte
	ClientData        []byte // clientDataJSON
	Signature         []byte // DER-encoded
}

// Byte offsets of the fields in WebAuthn authenticator data. The first 32 bytes are the hash of the relying party ID.
const (
	flagsAt      = 32
	counterAt    = 33
	extensionsAt = 37
)

// sshSignature converts the tap to OpenSSH's WebAuthn signature format. It verifies nothing.
func (t Tap) sshSignature() (*ssh.Signature, error) {
	var numbers struct{ R, S *big.Int }
	var client struct {
		// Do not decode JSON escapes in the origin. When ssh-keygen verifies the signature, it compares the origin byte
		// for byte with the raw JSON in t.ClientData.
		Origin jsontext.Value `json:"origin"`
	}
	data := t.AuthenticatorData
	if len(data) < extensionsAt {
		return nil, errors.New("its authenticator data is truncated")
	}
	if rest, err := asn1.Unmarshal(t.Signature, &numbers); err != nil || len(rest) > 0 {
		return nil, errors.New("its signature is not an ECDSA signature")
	}
	if json.Unmarshal(t.ClientData, &client) != nil {
		return nil, errors.New("its client data is not JSON")
	}

	return &ssh.Signature{Format: statement.PasskeyFormat, Blob: ssh.Marshal(numbers),
		Rest: ssh.Marshal(statement.Assertion{Flags: data[flagsAt], Counter: binary.BigEndian.Uint32(data[counterAt:]),
			Origin: strings.Trim(string(client.Origin), `"`), ClientData: t.ClientData, Extensions: data[extensionsAt:]})}, nil
}

// proof combines a draft with the passkey's signature into a signed message. The browser does not say which passkey
// signed, so each of the user's passkeys is tried until the signature verifies.
func (t Tap) proof(d Draft, person statement.Person, doc *policy.Document) (statement.Proof, statement.Signer, error) {
	signature, err := t.sshSignature()
	if err != nil {
		return statement.Proof{}, statement.Signer{}, broker.Refusef(broker.Invalid, "try again", "cannot read the browser's answer: %w", err)
	}

	err = errors.New("the policy does not list any")
	for _, key := range doc.People[person].Passkeys {
		blob := sshsig.Signature{Version: 1, PublicKey: key.Public(), Namespace: d.Kind.Namespace(),
			HashAlgorithm: sshsig.HashSHA512, Signature: signature}
		proof := statement.Proof{Payload: d.Payload, Signatures: [][]byte{blob.Marshal()}}
		var signers []statement.Signer
		if signers, err = statement.OpenPayload(d.Kind, proof); err == nil {
			return proof, signers[0], nil
		}
	}
	return statement.Proof{}, statement.Signer{}, broker.Refusef(broker.Denied, "see your passkeys with: pim-ssh account whoami",
		"this was not signed by a passkey of %s: %w", person, err)
}

// WhoTapped returns the user whose passkey signed the draft. The signature must have been made on the mobile approval
// server that the policy names. The draft's payload need not be a valid message.
//
// The function may have to try the signature against every passkey in the policy.
func WhoTapped(doc *policy.Document, d Draft, tap Tap) (statement.Person, error) {
	for person, entry := range doc.People {
		if len(entry.Passkeys) == 0 {
			continue
		}
		if _, signer, err := tap.proof(d, person, doc); err == nil && doc.SignsOnPage(person, signer) {
			return person, nil
		}
	}
	return "", broker.Refusef(broker.Denied, "see your passkeys with: pim-ssh account whoami", "the policy does not list this passkey")
}
