package statement

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// A passkey signs in a browser, by WebAuthn. Its Key is that of an ECDSA security key whose application is a page's host
// name, and its signatures are those of OpenSSH's PROTOCOL.u2f. Whoever serves that page chooses what a tap signs. So
// ParseKey refuses a passkey, and Open takes its signature only on passkeyKinds.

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
	if len(s) > maxKeyText || Key(s).RelyingParty() == "" || textOf(Key(s).Public()) != Key(s) {
		return "", fmt.Errorf("passkey %.40q: expected a key of type %s for the host name of a mobile approval server", s, ssh.KeyAlgoSKECDSA256)
	}
	return Key(s), nil
}

// ParseKeyOrPasskey reads either.
func ParseKeyOrPasskey(s string) (Key, error) {
	if Key(s).IsPasskey() {
		return ParsePasskey(s)
	}
	return ParseKey(s)
}

// IsPasskey reports whether the key signs on a page.
func (k Key) IsPasskey() bool { return k.RelyingParty() != "" }

// RelyingParty returns the host name that a passkey is for; "" for every other key.
func (k Key) RelyingParty() string {
	if k.Type() != ssh.KeyAlgoSKECDSA256 || len(k) > maxKeyText {
		return ""
	}
	var w struct {
		Name, Curve string
		Point       []byte
		Application string
	}
	public := k.Public()
	if public == nil || ssh.Unmarshal(public.Marshal(), &w) != nil || !matches(w.Application, lower+digits, lower+digits+".-", 253) {
		return ""
	}
	return w.Application
}

// Challenge returns what a passkey must sign for a payload: the signed data of SSHSIG.
func Challenge(kind Kind, payload []byte) []byte {
	hash := sha512.Sum512(payload)
	return append([]byte("SSHSIG"), ssh.Marshal(struct {
		Namespace, Reserved, Algorithm string
		Hash                           []byte
	}{kind.Namespace(), "", string(sshsig.HashSHA512), hash[:]})...)
}

// Assertion is what follows r and s in a passkey's signature.
type Assertion struct {
	Flags      byte
	Counter    uint32
	Origin     string // as ClientData spells it
	ClientData []byte
	Extensions []byte
}

// page returns the origin. Android writes its slashes with the backslashes that JSON allows.
func (a Assertion) page() string { return strings.Replace(a.Origin, `https:\/\/`, "https://", 1) }

// verifyPasskey demands all that ssh-keygen does, and also a verified user and a page that no other site framed. The
// caller must compare the signer's Origin with the policy.
func verifyPasskey(kind Kind, payload []byte, sig *sshsig.Signature) (Signer, error) {
	key, err := ParsePasskey(string(textOf(sig.PublicKey)))
	if err != nil {
		return Signer{}, err
	}
	var a Assertion
	var numbers struct{ R, S *big.Int }
	if err := errors.Join(ssh.Unmarshal(sig.Signature.Rest, &a), ssh.Unmarshal(sig.Signature.Blob, &numbers)); err != nil {
		return Signer{}, err
	}
	if !slices.Contains(passkeyKinds, kind) {
		return Signer{}, errNotByPasskey
	}
	if err := a.check(Challenge(kind, payload)); err != nil {
		return Signer{}, err
	}
	party, client := sha256.Sum256([]byte(key.RelyingParty())), sha256.Sum256(a.ClientData)
	signed := sha256.Sum256(slices.Concat(party[:], binary.BigEndian.AppendUint32([]byte{a.Flags}, a.Counter), a.Extensions, client[:]))
	public, is := sig.PublicKey.(ssh.CryptoPublicKey).CryptoPublicKey().(*ecdsa.PublicKey)
	verifications.Add(1)
	if !is || !ecdsa.Verify(public, signed[:], numbers.R, numbers.S) {
		return Signer{}, errors.New("the passkey's signature does not verify")
	}
	return Signer{Key: key, Presence: true, Verified: true, Origin: a.page(), Synced: a.Flags&flagBackupEligible != 0}, nil
}

func (a Assertion) check(challenge []byte) error {
	begin := `{"type":"webauthn.get","challenge":"` + base64.RawURLEncoding.EncodeToString(challenge) + `","origin":"` + a.Origin + `"`
	var rest struct { // browsers add members, and some leave these out
		CrossOrigin bool   `json:"crossOrigin"`
		TopOrigin   string `json:"topOrigin"`
	}
	switch {
	case a.Flags&flagPresence == 0 || a.Flags&flagVerification == 0:
		return errors.New("the passkey did not verify its user by PIN, face or fingerprint")
	case a.Flags&flagCredentialData != 0 || (a.Flags&flagExtensions != 0) != (len(a.Extensions) > 0):
		return errors.New("the passkey's flags do not match its data")
	case !strings.HasPrefix(a.page(), "https://") || !only(a.page(), lower+digits+".-:/"):
		return fmt.Errorf("the passkey was used on %.80q, which is not an https origin", a.Origin)
	case !bytes.HasPrefix(a.ClientData, []byte(begin)) || json.Unmarshal(a.ClientData, &rest) != nil:
		return errors.New("the passkey signed a different message")
	case rest.CrossOrigin || rest.TopOrigin != "":
		return errors.New("the passkey was used inside a frame of another site")
	}
	return nil
}
