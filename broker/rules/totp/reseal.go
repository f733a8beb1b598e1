package totp

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"

	"pim-ssh/broker/statement"
)

// Recipient is the text that identifies a broker's key in the age header of an encrypted seed.
type Recipient []byte

// RecipientOf returns the start of the header line that age writes for a broker's ssh-ed25519 key. The line identifies
// the key by the first four bytes of its SHA-256 hash.
func RecipientOf(broker statement.Key) Recipient {
	sum := sha256.Sum256(broker.Public().Marshal())
	return Recipient("\n-> ssh-ed25519 " + base64.RawStdEncoding.EncodeToString(sum[:4]) + " ")
}

// In reports whether a TOTP seed appears to be encrypted for this broker. It only searches the unencrypted header, so
// it needs no private key, but it does not prove that the broker can decrypt the seed.
func (r Recipient) In(sealed []byte) bool { return bytes.Contains(sealed, r) }

// Reseal decrypts a user's seed with the first key that works, and encrypts it for the given brokers. It returns
// ErrForeign if no key works.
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
