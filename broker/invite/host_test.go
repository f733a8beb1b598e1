package invite_test

import (
	"bytes"
	"crypto/ed25519"
	"testing"

	"pim-ssh/broker/invite"
)

func TestALineRecognisesItsTokenKeyButDoesNotDetermineIt(t *testing.T) {
	l, other := newLine(t, invite.Host, "b1:7443"), newLine(t, invite.Host, "b1:7443")
	key := l.NewTokenKey()
	if !l.IsTokenKey(key) || other.IsTokenKey(key) {
		t.Error("the line does not tell its own key from another line's")
	}
	if key.Equal(l.NewTokenKey()) {
		t.Error("the line alone gives the key")
	}
}

func FuzzParseHostLetter(f *testing.F) {
	f.Add([]byte("short"))
	f.Add(append(make([]byte, ed25519.SeedSize), `{"payload":"e30=","signatures":["e30="]}`...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if letter, err := invite.ParseHostLetter(data); err == nil && !bytes.HasPrefix(data, letter.Key.Seed()) {
			t.Errorf("%q gives another key", data)
		}
	})
}
