package idtoken_test

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rsa"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement/signtest"
)

func rsaOf(bits uint) *rsa.PublicKey {
	n := new(big.Int).Lsh(big.NewInt(1), bits-1)
	return &rsa.PublicKey{N: n.SetBit(n, 0, 1), E: 65537}
}

func TestWeakAndUnsupportedProviderKeysAreRefused(t *testing.T) {
	const refused = "expected an RSA key"
	for name, c := range map[string]struct {
		id     string
		public crypto.PublicKey
		want   string
	}{
		"RSA of 2047 bits":     {"", rsaOf(2047), refused},
		"RSA of 2048 bits":     {"", rsaOf(2048), "<nil>"},
		"RSA of 8192 bits":     {"", rsaOf(8192), "<nil>"},
		"RSA of 8193 bits":     {"", rsaOf(8193), refused},
		"ECDSA on P-384":       {"", signtest.P384("x").Public(), refused},
		"Ed25519":              {"", make(ed25519.PublicKey, ed25519.PublicKeySize), refused},
		"a shared secret":      {"", []byte("secret"), refused},
		"an ID with a newline": {"a\nb", rsaOf(2048), "key id"},
	} {
		if _, err := idtoken.KeyOf(c.id, c.public); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestMalformedProviderKeysAreRefused(t *testing.T) {
	good, err := idtoken.KeyOf("", rsaOf(2048))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ public, want string }{
		"data after the base64":    {good.Public + "!", "illegal base64"},
		"the longest, but not DER": {strings.Repeat("A", 1500), "asn1"},
		"too long to be decoded":   {strings.Repeat("A", 1501), "expected an RSA key"},
	} {
		if _, err := (idtoken.Key{Public: c.public}).Parse(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
