package keys

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/term"
)

func newcomer(t *testing.T) Finder {
	return Finder{Home: t.TempDir(), NoInput: true, Term: term.New(t.Output(), t.Output(), term.Options{})}
}

var newPolicy = &policy.Document{V: policy.Version,
	Brokers: map[statement.BrokerName]policy.Broker{"b1": {CA: statement.Key(statement.P384 + " AAAA")}}}

func TestUserWithOldAndNewKeyTypesKeepsTheOldKey(t *testing.T) {
	f := newcomer(t)
	p384, err := f.Own(t.Context(), Wanted{Policy: newPolicy})
	if err != nil {
		t.Fatal(err)
	}
	older := &policy.Document{V: 8}
	if _, err := f.Own(t.Context(), Wanted{Policy: older, Name: p384.Name}); err == nil || !strings.Contains(err.Error(), "version 9") {
		t.Errorf("a P-384 key for an older policy: %v", err)
	}
	created, err := f.Own(t.Context(), Wanted{Policy: older})
	if err != nil || !created.Key.Is(statement.Ed25519) {
		t.Fatalf("for an older policy: %+v, %v", created, err)
	}

	// id_rsa is looked at after id_ecdsa.
	for _, suffix := range []string{"", ".pub"} {
		if err := os.Rename(created.Name+suffix, filepath.Join(f.Home, ".ssh", "id_rsa"+suffix)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := f.Own(t.Context(), Wanted{Policy: newPolicy}); got.Key != created.Key {
		t.Errorf("got %+v, %v, want the older key", got, err)
	}
}

func TestUserKeyIsCreatedOnceAndNeverOverwritten(t *testing.T) {
	f := newcomer(t)
	created, err := f.Own(t.Context(), Wanted{Policy: newPolicy})
	if err != nil || created.Name != filepath.Join(f.Home, ".ssh", "id_ecdsa") || !created.Key.Is(statement.P384) {
		t.Fatalf("%+v, %v", created, err)
	}
	if _, err := f.Own(t.Context(), Wanted{Policy: newPolicy, Taken: func(statement.Key) bool { return true }}); err == nil {
		t.Error("a key that is taken was accepted or replaced")
	}
	if again, err := f.Own(t.Context(), Wanted{Policy: newPolicy}); again != created {
		t.Errorf("the second call returns %+v, %v", again, err)
	}
	if _, err := f.Find(t.Context(), created.Name, []statement.Key{created.Key}); err != nil {
		t.Error(err)
	}
}

func TestKeyLookupPicksAPlainKeyOrASecurityKeyFromSSHAgentAsRequired(t *testing.T) {
	_, plain := brokertest.PrivateKey(t)
	device := signtest.SecurityEd25519("bob")
	f := newcomer(t)
	f.Socket = signtest.Agent(t, plain, device)
	for touch, want := range map[client.Touch]statement.Key{client.NoTouch: signtest.Public(plain), client.Touched: signtest.Public(device)} {
		if got, err := f.Own(t.Context(), Wanted{Policy: newPolicy, Touch: touch}); got != (Own{want, want.Fingerprint()}) {
			t.Errorf("touch %d: %+v, %v", touch, got, err)
		}
	}
}

func TestNamedKeyFileIsRefusedIfItHasWrongTypeIsInUseOrLacksPrivateKey(t *testing.T) {
	private, _ := brokertest.PrivateKey(t)
	path := writeKey(t, t.TempDir(), private, "")
	onlyPublic := writeKey(t, t.TempDir(), private, "")
	if err := os.Remove(onlyPublic); err != nil {
		t.Fatal(err)
	}
	for want, w := range map[string]Wanted{
		"is not one":               {Name: path, Touch: client.Touched},
		"is already in the policy": {Name: path, Taken: func(statement.Key) bool { return true }},
		"the private key for":      {Name: onlyPublic + ".pub"},
		"is not in the ssh-agent":  {Name: "SHA256:none"},
	} {
		w.Policy = newPolicy
		if _, err := newcomer(t).Own(t.Context(), w); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
