package statement

import (
	"bytes"
	"crypto/rsa"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// Key is a public key in canonical authorized_keys form without a comment, "ssh-ed25519 AAAA…". Its type is in
// algorithms.go, or it is a passkey. It is never a certificate. Because the form is canonical, keys can be compared as
// strings.
type Key string

// Limits for parsing. The longest key is ssh-mldsa44-ed25519.
const (
	maxKeyText = 1848
	minRSABits = 3072
	maxRSABits = 8192
)

const keyHint = "use ecdsa, ed25519, mldsa44-ed25519, rsa of 3072 to 8192 bits, or a security key on a 256-bit curve " +
	"(ssh-keygen -t ecdsa -b 384)"

// ParseKey reads the canonical form: type, one space, base64; no options, no comment, no newline.
func ParseKey(s string) (Key, error) {
	name, text, ok := strings.Cut(s, " ")
	if err := CheckKeyType(name); err != nil && strings.HasPrefix(text, "AAAA") {
		return "", err
	}
	if !ok || len(s) > maxKeyText {
		return "", fmt.Errorf("key %.40q: expected the key type and base64 data as in a .pub file, without a comment", s)
	}

	blob, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil {
		return "", fmt.Errorf("key %.40q: %w", s, err)
	}

	// A policy has thousands of Ed25519 keys, and package ssh is slow to parse them. Their canonical form is only a
	// fixed header and the point. The length of the text matters because the base64 decoder skips newlines.
	point, isEd25519 := bytes.CutPrefix(blob, []byte(ed25519Header))
	isCanonical := name == ssh.KeyAlgoED25519 && len(text) == base64.StdEncoding.EncodedLen(len(blob))
	if isEd25519 && isCanonical && checkEd25519Point(point) == nil {
		return Key(s), nil
	}

	public, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return "", fmt.Errorf("key %.40q: %w", s, err)
	}

	k, err := KeyOf(public)
	if err != nil {
		return "", err
	}
	if string(k) != s {
		return "", fmt.Errorf("key %.40q: not in canonical form", s)
	}
	return k, nil
}

// KeyOf returns the canonical form of a public key, or an error if its type or strength is not accepted.
func KeyOf(public ssh.PublicKey) (Key, error) {
	if public == nil {
		return "", errors.New("the key is missing")
	}
	if err := CheckKeyType(public.Type()); err != nil {
		return "", err
	}
	if err := checkStrength(public); err != nil {
		return "", fmt.Errorf("key of type %.60q: %w", public.Type(), err)
	}
	return textOf(public), nil
}

func textOf(public ssh.PublicKey) Key {
	return Key(public.Type() + " " + base64.StdEncoding.EncodeToString(public.Marshal()))
}

// ed25519Header precedes the point in the wire form of an Ed25519 key (RFC 8709).
const ed25519Header = "\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"

// Public returns the parsed key, and nil for a Key that did not come from ParseKey, KeyOf or decoding.
func (k Key) Public() ssh.PublicKey {
	_, text, _ := strings.Cut(string(k), " ")
	blob, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	public, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return nil
	}
	return public
}

// Type returns the key's type as ssh writes it, "ssh-ed25519".
func (k Key) Type() string {
	name, _, _ := strings.Cut(string(k), " ")
	return name
}

// Fingerprint returns "SHA256:…" as ssh-keygen -l prints it, and "" for a Key without a public key.
func (k Key) Fingerprint() string {
	public := k.Public()
	if public == nil {
		return ""
	}
	return ssh.FingerprintSHA256(public)
}

// SecurityKey reports whether the key has a FIDO2 type. Without attestation, that does not prove that it is hardware.
func (k Key) SecurityKey() bool {
	return k.Type() == ssh.KeyAlgoSKED25519 || k.Type() == ssh.KeyAlgoSKECDSA256
}

// IsEd25519 reports whether the key signs with Ed25519, from a file or in a security key.
func (k Key) IsEd25519() bool {
	return k.Type() == ssh.KeyAlgoED25519 || k.Type() == ssh.KeyAlgoSKED25519
}

// UnmarshalText validates the key with ParseKeyOrPasskey. Where a passkey is not allowed, the later validation of the
// message or policy rejects it.
func (k *Key) UnmarshalText(b []byte) error { return parseInto(k, b, ParseKeyOrPasskey) }

// skECDSAKey is the wire form of an ECDSA security key or a passkey.
type skECDSAKey struct {
	Name, Curve string
	Point       []byte
	Application string
}

// CheckKeyType refuses a type of key that is not accepted, given the first word of its .pub file.
func CheckKeyType(name string) error {
	if algorithmNamed(name).uses == 0 {
		return fmt.Errorf("key of type %.60q: not accepted: %s", name, keyHint)
	}
	return nil
}

// checkStrength refuses a weak key of an accepted type.
func checkStrength(public ssh.PublicKey) error {
	switch public.Type() {
	case ssh.KeyAlgoED25519:
		point := bytes.TrimPrefix(public.Marshal(), []byte(ed25519Header))
		return checkEd25519Point(point)
	case ssh.KeyAlgoSKED25519:
		var w struct {
			Name        string
			Point       []byte
			Application string
		}
		if err := ssh.Unmarshal(public.Marshal(), &w); err != nil {
			return err
		}
		return errors.Join(checkEd25519Point(w.Point), checkApplication(w.Application))
	case ssh.KeyAlgoSKECDSA256:
		var w skECDSAKey
		if err := ssh.Unmarshal(public.Marshal(), &w); err != nil {
			return err
		}
		return checkApplication(w.Application)
	case ssh.KeyAlgoRSA:
		return checkRSA(public)
	}
	return nil
}

func checkRSA(public ssh.PublicKey) error {
	crypto, ok := public.(ssh.CryptoPublicKey)
	if !ok {
		return errors.New("not an rsa key")
	}
	key, ok := crypto.CryptoPublicKey().(*rsa.PublicKey)
	if !ok {
		return errors.New("not an rsa key")
	}

	if n := key.N.BitLen(); n < minRSABits || n > maxRSABits {
		return fmt.Errorf("%d bits: %s", n, keyHint)
	}
	if key.N.Sign() < 0 || key.N.Bit(0) == 0 || key.E < 65537 || key.E%2 == 0 {
		return errors.New("the modulus must be odd, and the exponent odd and at least 65537: " + keyHint)
	}
	return nil
}

// checkApplication checks a security key's FIDO application string, which ssh-keygen sets to "ssh:" or "ssh:name".
func checkApplication(application string) error {
	if !strings.HasPrefix(application, "ssh:") || len(application) > 64 || !only(application, printable) {
		return fmt.Errorf("application %.80q: expected ssh: followed by an optional short name", application)
	}
	return nil
}

// smallOrder lists the weak Ed25519 public keys, for which anybody can forge signatures. They are the curve points
// whose order divides 8. Each is given as its canonical y coordinate, so clear a key's sign bit before looking it up.
var smallOrder = []string{
	"0000000000000000000000000000000000000000000000000000000000000000",
	"0100000000000000000000000000000000000000000000000000000000000000",
	"26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
	"c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
	"ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
}

// checkEd25519Point refuses ed25519 keys of small order and non-canonical points (y ≥ 2^255 − 19).
func checkEd25519Point(point []byte) error {
	if len(point) != 32 {
		return fmt.Errorf("ed25519 point of %d bytes", len(point))
	}
	y := slices.Clone(point)
	y[31] &= 0x7f // clear the sign bit
	// In little-endian order, 2^255 − 19 is 0xed, 30 times 0xff, and 0x7f.
	overflows := y[31] == 0x7f && y[0] >= 0xed && bytes.Count(y[1:31], []byte{0xff}) == 30
	if overflows {
		return errors.New("ed25519 point is not canonical")
	}
	if slices.Contains(smallOrder, hex.EncodeToString(y)) {
		return errors.New("ed25519 point of small order")
	}
	return nil
}

// Label returns the key's fingerprint and kind, for display.
func (k Key) Label() string {
	kind := strings.TrimPrefix(k.Type(), "ssh-")
	if k.IsPasskey() {
		kind = "passkey"
	} else if k.SecurityKey() {
		kind = "security key"
	}
	return fmt.Sprintf("%s (%s)", k.Fingerprint(), kind)
}
