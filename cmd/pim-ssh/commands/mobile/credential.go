package mobile

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Offsets in authenticator data (WebAuthn, "Attested Credential Data"). The public key follows the ID.
const (
	flagsAt    = 32
	idLengthAt = 53
	idAt       = 55
)

// presentAndVerified holds the WebAuthn flags "user present" (0x01) and "user verified" (0x04). Every signature by a
// passkey must have both.
const presentAndVerified = 0x01 | 0x04

// COSE algorithm numbers.
const (
	es256 = -7
	rs256 = -257
)

var errUnreadable = errors.New("the browser or password manager returned data that cannot be read")

// parseCredential extracts a new passkey's public key and credential ID from its WebAuthn attestation object. The
// object is not signed, so it does not prove that the key works. Enrolment checks that later with a test signature.
//
// We parse the CBOR ourselves, because several password managers omit or break the browser's getPublicKey function.
func parseCredential(attestation []byte, page policy.Page) (key statement.Key, id []byte, err error) {
	var object struct {
		Data []byte `cbor:"authData"`
	}
	if cbor.Unmarshal(attestation, &object) != nil || len(object.Data) < idAt {
		return "", nil, errUnreadable
	}

	data := object.Data
	party := sha256.Sum256([]byte(page.Host()))
	keyAt := idAt + int(binary.BigEndian.Uint16(data[idLengthAt:]))
	switch {
	case keyAt == idAt || keyAt > len(data):
		return "", nil, errUnreadable
	case !bytes.HasPrefix(data, party[:]):
		return "", nil, errors.New("it was created for a different site")
	case data[flagsAt]&presentAndVerified != presentAndVerified:
		return "", nil, errors.New("it does not verify the user with a PIN, face or fingerprint")
	}

	key, err = parseCOSEKey(data[keyAt:], page)
	return key, data[idAt:keyAt], err
}

// checkCreation checks the WebAuthn client data of a newly created passkey. Its origin must be this server's URL
// (page), and its challenge must be the invitation's path (link).
func checkCreation(clientData []byte, page policy.Page, link string) error {
	var browser struct {
		Type      string      `json:"type"`
		Challenge string      `json:"challenge"`
		Origin    policy.Page `json:"origin"`
	}
	switch {
	case json.Unmarshal(clientData, &browser) != nil || browser.Type != "webauthn.create" ||
		browser.Challenge != base64.RawURLEncoding.EncodeToString([]byte(link)):
		return errors.New("it was not created for this link")
	case browser.Origin != page:
		return errors.New("it was created for a different site")
	}
	return nil
}

// parseCOSEKey converts a passkey's public key from WebAuthn's COSE format to the SSH format that the policy uses. It
// ignores any bytes after the key, because WebAuthn extensions may follow it.
func parseCOSEKey(data []byte, page policy.Page) (statement.Key, error) {
	var public struct {
		Algorithm int    `cbor:"3,keyasint"`
		X         []byte `cbor:"-2,keyasint"`
		Y         []byte `cbor:"-3,keyasint"`
	}
	switch _, err := cbor.UnmarshalFirst(data, &public); {
	case err != nil:
		return "", errUnreadable
	case public.Algorithm == rs256:
		return "", errors.New("it uses RS256, as older versions of Windows Hello do, and only ES256 is supported")
	case public.Algorithm != es256:
		return "", errors.New("it does not use ES256, which is the only supported algorithm")
	}

	const uncompressed = 4
	wire := ssh.Marshal(struct {
		Type, Curve string
		Point       []byte
		Application string
	}{ssh.KeyAlgoSKECDSA256, "nistp256", slices.Concat([]byte{uncompressed}, public.X, public.Y), page.Host()})
	key, err := statement.ParsePasskey(ssh.KeyAlgoSKECDSA256 + " " + base64.StdEncoding.EncodeToString(wire))
	if err != nil {
		return "", errUnreadable
	}
	return key, nil
}
