package invite_test

import (
	"bytes"
	"reflect"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

func TestEnrolmentKeyCanBeRecognisedButNotDerivedFromItsJoinCode(t *testing.T) {
	l := newJoinCode(t, invite.Host, "b1:7443")
	other := newJoinCode(t, invite.Host, "b1:7443")
	key := l.NewTokenSeed()
	if !l.IsTokenSeed(key) || other.IsTokenSeed(key) {
		t.Error("the line does not tell its own key from another line's")
	}
	if bytes.Equal(key, l.NewTokenSeed()) {
		t.Error("the line alone gives the key")
	}
}

func TestJoinMessageForHostKeepsItsKeyAndTokenWhenEncodedAndParsed(t *testing.T) {
	letter := invite.HostLetter{Seed: newJoinCode(t, invite.Host, "b1:7443").NewTokenSeed(),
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
	for createdIn, want := range map[int]statement.KeyType{8: statement.Ed25519, 9: statement.P384} {
		_, key := l.ProvisioningKey(&policy.Document{V: createdIn})
		doc := &policy.Document{V: 9, Pools: map[statement.PoolName]policy.Pool{"web": {Keys: []statement.Key{key}}}}
		if name, found := l.PoolIn(doc); name != "web" || !found || !key.Is(want) {
			t.Errorf("a key of type %s from version %d: got %q, %v", key.Type(), createdIn, name, found)
		}
		if name, found := newJoinCode(t, invite.Pool, "b1:7443").PoolIn(doc); found {
			t.Errorf("another line is in the pool %q", name)
		}
	}
}

func FuzzParseHostLetter(f *testing.F) {
	f.Add([]byte("short"))
	f.Add(append(make([]byte, statement.SeedSize), `{"payload":"e30=","signatures":["e30="]}`...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if letter, err := invite.ParseHostLetter(data); err == nil && !bytes.HasPrefix(data, letter.Seed) {
			t.Errorf("%q gives another key", data)
		}
	})
}
