package mobile

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// A purpose is the AEAD associated data of an encrypted value. It stops a value made for one use from being accepted
// for another.
type purpose[T any] string

// newSealer returns the cipher that encrypts cookies and tickets. It creates the key file at path on the first start.
func newSealer(path string, random io.Reader) (cipher.AEAD, error) {
	secret, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		secret = make([]byte, 32)
		if _, err = io.ReadFull(random, secret); err == nil {
			err = atomicfile.Write(path, secret, 0o600)
		}
	}
	if err != nil {
		return nil, err
	}
	if len(secret) != 32 {
		return nil, fmt.Errorf("%s is corrupt; delete it to create a new one (all users will have to log in again)", path)
	}

	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (p purpose[T]) seal(sealer cipher.AEAD, value T) (string, error) {
	plain, err := json.Marshal(value)
	return base64.RawURLEncoding.EncodeToString(sealer.Seal(nil, nil, plain, []byte(p))), err
}

// open decrypts and decodes a value from seal. It parses the value only after authenticating it.
func (p purpose[T]) open(sealer cipher.AEAD, text string) (value T, ok bool) {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return value, false
	}
	plain, err := sealer.Open(nil, nil, sealed, []byte(p))
	return value, err == nil && statement.DecodeStrict(plain, &value) == nil
}
