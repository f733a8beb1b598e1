package agekey_test

import (
	"errors"
	"strings"
	"testing"

	"pim-ssh/broker/lib/agekey"
)

const x25519 = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

func newKey(t testing.TB) (secret, public string) {
	t.Helper()
	identity, err := agekey.New()
	if err != nil {
		t.Fatal(err)
	}
	return identity.String(), agekey.PublicKey(identity)
}

func TestParseAcceptsKeysOfOneKindAndRefusesAMix(t *testing.T) {
	_, hybrid := newKey(t)
	if !agekey.IsHybrid(hybrid) || agekey.IsHybrid(x25519) {
		t.Fatalf("a new key is %.20s…, want a hybrid one", hybrid)
	}
	for _, key := range []string{hybrid, x25519} {
		if keys, err := agekey.Parse(key, key); err != nil || len(keys) != 2 {
			t.Errorf("Parse(%.20s… twice) = %d keys, %v", key, len(keys), err)
		}
	}
	for _, mix := range [][]string{{hybrid, x25519}, {x25519, hybrid}} {
		if _, err := agekey.Parse(mix...); !errors.Is(err, agekey.ErrMixed) {
			t.Errorf("Parse of a mix = %v, want ErrMixed", err)
		}
	}
}

func TestParseRefusesOtherTextWithoutQuotingIt(t *testing.T) {
	secret, hybrid := newKey(t)
	for _, text := range []string{secret, strings.ToLower(secret), hybrid[:1000], x25519[:61], x25519 + "\n" + x25519, "ssh-ed25519 AAAA"} {
		if _, err := agekey.Parse(text); err == nil || strings.Contains(err.Error(), text) {
			t.Errorf("Parse(%.20q) = %v, want an error that does not quote it", text, err)
		}
	}
}

func TestShortAbbreviatesOnlyHybridKeys(t *testing.T) {
	_, hybrid := newKey(t)
	if got, want := agekey.Short(x25519, hybrid), x25519+", "+hybrid[:24]+"…"+hybrid[1951:]; got != want {
		t.Errorf("Short = %q, want %q", got, want)
	}
}
