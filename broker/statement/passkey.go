package statement

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// This file handles passkeys, which sign in a browser using WebAuthn. We store a passkey in the format of an OpenSSH
// ECDSA security key. Its "application" field, normally "ssh:", holds the host name of the mobile approval server.
// Signatures are encoded as described in OpenSSH's PROTOCOL.u2f.
//
// A passkey is trusted less than an SSH key, because the mobile approval server chooses what it signs. So ParseKey
// refuses passkeys, and they can sign only the kinds of message in passkeyKinds.

// PasskeyFormat is the algorithm of a passkey's signature.
const PasskeyFormat = "webauthn-" + ssh.KeyAlgoSKECDSA256

var passkeyKinds = []Kind{KindDecision, KindEnd, KindSession}

var errNotByPasskey = errors.New("a passkey can only be used to approve, deny, revoke and read")

// Flags that only WebAuthn has.
const (
	flagBackupEligible = 0x08
	flagCredentialData = 0x40
	flagExtensions     = 0x80
)

// ParsePasskey is ParseKey for a passkey.
func ParsePasskey(s string) (Key, error) {
	key := Key(s)
	if len(s) > maxKeyText || !key.IsPasskey() || textOf(key.Public()) != key {
		return "", fmt.Errorf("passkey %.40q: expected a key of type %s for the host name of a mobile approval server",
			s, ssh.KeyAlgoSKECDSA256)
	}
	return key, nil
}

// ParseKeyOrPasskey accepts what either ParseKey or ParsePasskey does.
func ParseKeyOrPasskey(s string) (Key, error) {
	if Key(s).IsPasskey() {
		return ParsePasskey(s)
	}
	return ParseKey(s)
}

// IsPasskey reports whether the key is a WebAuthn passkey rather than an SSH key.
func (k Key) IsPasskey() bool { return k.RelyingParty() != "" }

// RelyingParty returns the host name that a passkey is for; "" for every other key.
func (k Key) RelyingParty() string {
	if k.Type() != ssh.KeyAlgoSKECDSA256 || len(k) > maxKeyText {
		return ""
	}
	var w skECDSAKey
	public := k.Public()
	if public == nil || ssh.Unmarshal(public.Marshal(), &w) != nil {
		return ""
	}
	// Only a passkey has a host name as its FIDO application string. An SSH security key's starts with "ssh:", so it
	// fails this test.
	if !matches(w.Application, lower+digits, lower+digits+".-", 253) {
		return ""
	}
	return w.Application
}

// Challenge returns the WebAuthn challenge with which a passkey signs a payload. These are the same bytes that an SSH
// key would sign in the SSHSIG format.
func Challenge(kind Kind, payload []byte) []byte {
	hash := sha512.Sum512(payload)
	fields := ssh.Marshal(struct {
		Namespace, Reserved, Algorithm string
		Hash                           []byte
	}{kind.Namespace(), "", string(sshsig.HashSHA512), hash[:]})
	return append([]byte("SSHSIG"), fields...)
}

// Assertion is the WebAuthn data that follows the ECDSA values r and s in a passkey's signature.
type Assertion struct {
	Flags      byte
	Counter    uint32
	Origin     string // the web origin, exactly as written in ClientData
	ClientData []byte
	Extensions []byte
}

// unescapedOrigin returns Origin with plain slashes. Android escapes them, as JSON allows.
func (a Assertion) unescapedOrigin() string {
	return strings.Replace(a.Origin, `https:\/\/`, "https://", 1)
}

// verifyPasskey verifies a passkey's signature as ssh-keygen would, with two more checks. The device must have verified
// the user, by PIN or biometrics, and the page must not have been embedded in another site. The caller must check that
// the policy allows the returned Signer.Origin.
func verifyPasskey(kind Kind, payload []byte, sig *sshsig.Signature) (Signer, error) {
	key, err := ParsePasskey(string(textOf(sig.PublicKey)))
	if err != nil {
		return Signer{}, err
	}
	var a Assertion
	var numbers struct{ R, S *big.Int }
	err = errors.Join(
		ssh.Unmarshal(sig.Signature.Rest, &a),
		ssh.Unmarshal(sig.Signature.Blob, &numbers),
	)
	if err != nil {
		return Signer{}, err
	}

	if !slices.Contains(passkeyKinds, kind) {
		return Signer{}, errNotByPasskey
	}
	if err := a.check(Challenge(kind, payload)); err != nil {
		return Signer{}, err
	}

	// WebAuthn signs the authenticator data, followed by the hash of the client data, which contains the challenge.
	partyHash := sha256.Sum256([]byte(key.RelyingParty()))
	flagsAndCounter := binary.BigEndian.AppendUint32([]byte{a.Flags}, a.Counter)
	clientHash := sha256.Sum256(a.ClientData)
	signed := sha256.Sum256(slices.Concat(partyHash[:], flagsAndCounter, a.Extensions, clientHash[:]))
	public, ok := sig.PublicKey.(ssh.CryptoPublicKey).CryptoPublicKey().(*ecdsa.PublicKey)
	verifications.Add(1)
	if !ok || !ecdsa.Verify(public, signed[:], numbers.R, numbers.S) {
		return Signer{}, errors.New("the passkey's signature does not verify")
	}

	return Signer{
		Key:      key,
		Presence: true, // Assertion.check requires user presence and user verification
		Verified: true,
		Origin:   a.unescapedOrigin(),
		Synced:   a.Flags&flagBackupEligible != 0,
	}, nil
}

func (a Assertion) check(challenge []byte) error {
	encoded := base64.RawURLEncoding.EncodeToString(challenge)
	wantPrefix := `{"type":"webauthn.get","challenge":"` + encoded + `","origin":"` + a.Origin + `"`
	var rest struct { // browsers may add other members, or omit these
		CrossOrigin bool   `json:"crossOrigin"`
		TopOrigin   string `json:"topOrigin"`
	}
	origin := a.unescapedOrigin()
	claimsExtensions := a.Flags&flagExtensions != 0
	hasExtensions := len(a.Extensions) > 0

	switch {
	case a.Flags&flagPresence == 0 || a.Flags&flagVerification == 0:
		return errors.New("the passkey did not verify its user by PIN, face or fingerprint")
	case a.Flags&flagCredentialData != 0 || claimsExtensions != hasExtensions:
		return errors.New("the passkey's flags do not match its data")
	case !strings.HasPrefix(origin, "https://") || !only(origin, lower+digits+".-:/"):
		return fmt.Errorf("the passkey was used on %.80q, which is not an https origin", a.Origin)
	case !bytes.HasPrefix(a.ClientData, []byte(wantPrefix)) || json.Unmarshal(a.ClientData, &rest) != nil:
		return errors.New("the passkey signed a different message")
	case rest.CrossOrigin || rest.TopOrigin != "":
		return errors.New("the passkey was used inside a frame of another site")
	}
	return nil
}
