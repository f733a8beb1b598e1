package keys

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/term"
)

func newcomer(t *testing.T) Finder {
	return Finder{Home: t.TempDir(), NoInput: true, Term: term.New(t.Output(), t.Output(), term.Options{})}
}

func TestUserKeyIsCreatedOnceAndNeverOverwritten(t *testing.T) {
	f := newcomer(t)
	created, err := f.Own(t.Context(), Wanted{})
	if err != nil || created.Name != filepath.Join(f.Home, ".ssh", "id_ed25519") {
		t.Fatalf("%+v, %v", created, err)
	}
	if _, err := f.Own(t.Context(), Wanted{Taken: func(statement.Key) bool { return true }}); err == nil {
		t.Error("a key that is taken was accepted or replaced")
	}
	if again, err := f.Own(t.Context(), Wanted{}); again != created {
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
		if got, err := f.Own(t.Context(), Wanted{Touch: touch}); got != (Own{want, want.Fingerprint()}) {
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
		if _, err := newcomer(t).Own(t.Context(), w); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
