package invite_test

import (
	"bytes"
	"crypto/ed25519"
	"reflect"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

func TestEnrolmentKeyCanBeRecognisedButNotDerivedFromItsJoinCode(t *testing.T) {
	l := newJoinCode(t, invite.Host, "b1:7443")
	other := newJoinCode(t, invite.Host, "b1:7443")
	key := l.NewTokenKey()
	if !l.IsTokenKey(key) || other.IsTokenKey(key) {
		t.Error("the line does not tell its own key from another line's")
	}
	if key.Equal(l.NewTokenKey()) {
		t.Error("the line alone gives the key")
	}
}

func TestJoinMessageForHostKeepsItsKeyAndTokenWhenEncodedAndParsed(t *testing.T) {
	letter := invite.HostLetter{Key: newJoinCode(t, invite.Host, "b1:7443").NewTokenKey(),
		Token: statement.Proof{Payload: []byte("{}"), Signatures: [][]byte{{1}}}}
	data, _ := letter.Encode()
	if got, err := invite.ParseHostLetter(data); err != nil || !reflect.DeepEqual(got, letter) {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := invite.ParseHostLetter(data[:len(data)-1]); err == nil {
		t.Error("a cut token is accepted")
	}
}

func TestJoinCodeMatchesOnlyPoolThatListsItsKey(t *testing.T) {
	l := newJoinCode(t, invite.Pool, "b1:7443")
	key, _ := statement.KeyOfPublic(l.ProvisioningKey().Public())
	doc := &policy.Document{Pools: map[statement.PoolName]policy.Pool{"web": {Keys: []statement.Key{key}}}}
	if name, found := l.PoolIn(doc); name != "web" || !found {
		t.Errorf("got %q, %v", name, found)
	}
	if name, found := newJoinCode(t, invite.Pool, "b1:7443").PoolIn(doc); found {
		t.Errorf("another line is in the pool %q", name)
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
