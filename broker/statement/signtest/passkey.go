package signtest

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/base64"
	"encoding/binary"
	"io"
	"math/big"
	"net/url"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// Synced is the WebAuthn flag of a passkey that may be synced to other devices.
const Synced byte = 0x08

// Passkey simulates a browser with a WebAuthn authenticator.
type Passkey struct {
	Origin string // origin of the page that the browser has open
	Flags  byte
	After  string // what the browser writes after the origin in its client data

	private *ecdsa.PrivateKey
	party   string
}

// NewPasskey returns a passkey for a web origin. The same name always gives the same private key. Its signatures say
// that the user was present and was verified.
func NewPasskey(name, origin string) Passkey {
	page, err := url.Parse(origin)
	if err != nil {
		panic(err)
	}
	return Passkey{origin, Presence | Verification, `,"crossOrigin":false}`, ecdsaKey("passkey " + name), page.Hostname()}
}

// PublicKey returns the public half.
func (k Passkey) PublicKey() ssh.PublicKey { return securityECDSA(k.private, k.party).public }

// Key returns the public key, in the text form that a policy uses.
func (k Passkey) Key() statement.Key {
	return statement.Key(ssh.KeyAlgoSKECDSA256 + " " + base64.StdEncoding.EncodeToString(k.PublicKey().Marshal()))
}

// Get answers a challenge as navigator.credentials.get does. The signature is in DER.
func (k Passkey) Get(challenge []byte) (authenticatorData, clientData, signature []byte) {
	clientData = []byte(`{"type":"webauthn.get","challenge":"` + base64.RawURLEncoding.EncodeToString(challenge) + `","origin":"` + k.Origin + `"` + k.After)
	party := sha256.Sum256([]byte(k.party))
	hash := sha256.Sum256(clientData)
	authenticatorData = binary.BigEndian.AppendUint32(append(party[:], k.Flags), 7)
	signed := sha256.Sum256(slices.Concat(authenticatorData, hash[:]))
	signature, err := ecdsa.SignASN1(rand.Reader, k.private, signed[:])
	if err != nil {
		panic(err)
	}
	return authenticatorData, clientData, signature
}

// Sign calls Get and encodes the result as an OpenSSH signature.
func (k Passkey) Sign(_ io.Reader, challenge []byte) (*ssh.Signature, error) {
	data, client, signature := k.Get(challenge)
	var numbers struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(signature, &numbers); err != nil {
		return nil, err
	}
	return &ssh.Signature{Format: statement.PasskeyFormat, Blob: ssh.Marshal(numbers),
		Rest: append(data[sha256.Size:], ssh.Marshal(struct{ Origin, Client, Extensions string }{k.Origin, string(client), ""})...)}, nil
}
