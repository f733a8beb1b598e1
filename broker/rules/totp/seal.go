package totp

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// maxPlain limits the bytes read when decrypting a seed. A valid seed is far smaller.
const maxPlain = 4 << 10

// ErrForeign means that a seed was not encrypted for the given key.
var ErrForeign = errors.New("the TOTP secret was not encrypted for this broker")

// Seal encrypts a seed to a policy's brokers. Any one of them can decrypt the resulting age file.
func Seal(s Seed, doc *policy.Document) ([]byte, error) {
	to, err := AgeRecipients(doc)
	if err := cmp.Or(s.check(), err); err != nil {
		return nil, err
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
		return nil, fmt.Errorf("the TOTP secret, encrypted for %d brokers, has %d bytes, and the limit is %d", len(to), sealed.Len(),
			statement.MaxSealed)
	}
	return sealed.Bytes(), nil
}

// Unseal decrypts a seed with any of a broker's keys. It returns ErrForeign if the seed was encrypted for other brokers.
func Unseal(sealed []byte, keys ...age.Identity) (Seed, error) {
	in, err := age.Decrypt(bytes.NewReader(sealed), keys...)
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

// Reseal decrypts a user's seed with any of the keys, and encrypts it for a policy's brokers. It returns ErrForeign if
// no key works.
func Reseal(sealed []byte, of statement.Person, keys []age.Identity, doc *policy.Document) ([]byte, error) {
	seed, err := Unseal(sealed, keys...)
	if err != nil {
		return nil, err
	}
	if seed.Person != of {
		return nil, errors.New("the TOTP secret belongs to another user")
	}
	return Seal(seed, doc)
}
