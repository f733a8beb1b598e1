package brokertest

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/hex"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// Key returns a new ed25519 key.
func Key(t testing.TB) ssh.Signer {
	t.Helper()
	_, signer := PrivateKey(t)
	return signer
}

// PrivateKey returns a new ed25519 key, also as a private key that a test can write to a file.
func PrivateKey(t testing.TB) (ed25519.PrivateKey, ssh.Signer) {
	t.Helper()
	_, private, _ := ed25519.GenerateKey(rand.Reader)
	signer, err := ssh.NewSignerFromSigner(private)
	if err != nil {
		t.Fatal(err)
	}
	return private, signer
}

// Nonce returns 32 random hex digits.
func Nonce() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b)
	return hex.EncodeToString(b)
}

// Now returns the current time. The containers of the integration tests (packaging/lab) use the same clock.
func Now() statement.Time { return statement.TimeOf(time.Now()) }
