package totp

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"

	"pim-ssh/broker/statement"
)

// Recipient is how the header of a sealed seed names a broker's identity key.
type Recipient []byte

// RecipientOf returns the start of the line that age writes for an ssh-ed25519 key: its tag is the first four bytes of
// the key's SHA-256.
func RecipientOf(broker statement.Key) Recipient {
	sum := sha256.Sum256(broker.Public().Marshal())
	return Recipient("\n-> ssh-ed25519 " + base64.RawStdEncoding.EncodeToString(sum[:4]) + " ")
}

// In reports whether a seed says that it is sealed to this recipient. It needs no private key, and proves nothing.
func (r Recipient) In(sealed []byte) bool { return bytes.Contains(sealed, r) }

// Reseal opens a person's seed with the first of the keys that fits, and seals it to other brokers. If none fits, the
// error is ErrForeign.
func Reseal(sealed []byte, of statement.Person, keys []ed25519.PrivateKey, brokers []statement.Key) ([]byte, error) {
	for _, key := range keys {
		seed, err := Unseal(sealed, key)
		switch {
		case errors.Is(err, ErrForeign):
			continue
		case err != nil:
			return nil, err
		case seed.Person != of:
			return nil, errors.New("the TOTP secret belongs to another user")
		}
		return Seal(seed, brokers...)
	}
	return nil, ErrForeign
}
