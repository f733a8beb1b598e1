package totp

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"pim-ssh/broker/statement"
)

// maxPlain limits the bytes read when decrypting a seed. A valid seed is far smaller.
const maxPlain = 4 << 10

// ErrForeign means that a seed was not encrypted for the given key.
var ErrForeign = errors.New("the TOTP secret was not encrypted for this broker")

// Seal encrypts a seed to the brokers' ssh-ed25519 identity keys. Any one of the brokers can decrypt the resulting age
// file.
func Seal(s Seed, brokers ...statement.Key) ([]byte, error) {
	if err := s.check(); err != nil {
		return nil, err
	}

	var to []age.Recipient
	for _, key := range brokers {
		//lint:ignore SA1019 Brokers' identities are Ed25519 keys.
		recipient, err := agessh.NewEd25519Recipient(key.Public())
		if err != nil {
			return nil, fmt.Errorf("cannot encrypt the TOTP secret for %s: %w", key.Fingerprint(), err)
		}
		to = append(to, recipient)
	}

	plain, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("cannot encrypt the TOTP secret: %w", err)
	}
	var sealed bytes.Buffer
	out, err := age.Encrypt(&sealed, to...)
	if err != nil {
		return nil, fmt.Errorf("cannot encrypt the TOTP secret: %w", err)
	}
	if _, err := out.Write(plain); err != nil {
		return nil, fmt.Errorf("cannot encrypt the TOTP secret: %w", err)
	}
	if err := out.Close(); err != nil {
		return nil, fmt.Errorf("cannot encrypt the TOTP secret: %w", err)
	}

	if sealed.Len() > statement.MaxSealed {
		return nil, fmt.Errorf("the TOTP secret, encrypted for %d brokers, has %d bytes, and the limit is %d", len(brokers), sealed.Len(),
			statement.MaxSealed)
	}
	return sealed.Bytes(), nil
}

// Unseal decrypts a seed with a broker's identity key. It returns ErrForeign if the seed was encrypted for other
// brokers.
func Unseal(sealed []byte, broker ed25519.PrivateKey) (Seed, error) {
	identity, err := agessh.NewEd25519Identity(broker)
	if err != nil {
		return Seed{}, fmt.Errorf("cannot decrypt the TOTP secret: %w", err)
	}
	in, err := age.Decrypt(bytes.NewReader(sealed), identity)
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return Seed{}, ErrForeign
	}
	if err != nil {
		return Seed{}, fmt.Errorf("cannot decrypt the TOTP secret: %w", err)
	}

	plain, err := io.ReadAll(io.LimitReader(in, maxPlain))
	if err != nil {
		return Seed{}, fmt.Errorf("cannot decrypt the TOTP secret: %w", err)
	}
	var s Seed
	if err := statement.DecodeStrict(plain, &s); err != nil {
		return Seed{}, errors.New("the decrypted data is not a TOTP secret") // Do not include err, because it could quote the secret.
	}
	return s, s.check()
}
