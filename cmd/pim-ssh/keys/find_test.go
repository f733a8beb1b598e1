package keys

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/term"

	"golang.org/x/crypto/ssh"
)

// writeKey writes a private key and its .pub file, and returns the path. With an empty passphrase, the key is not
// encrypted.
func writeKey(t *testing.T, dir string, key ed25519.PrivateKey, passphrase string) string {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(key, "")
	if passphrase != "" {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(key, "", []byte(passphrase))
	}
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "id")
	if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".pub", ssh.MarshalAuthorizedKey(signer.PublicKey()), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestKeyLookupTriesSSHAgentThenKeyFiles(t *testing.T) {
	private, alice := brokertest.PrivateKey(t)
	otherPrivate, bob := brokertest.PrivateKey(t)
	key := signtest.Public(alice)
	for name, c := range map[string]struct {
		inAgent []ssh.Signer
		named   func(dir string) string // nil: any key
		want    string                  // in the error; "": found
	}{
		"any accepted key in the ssh-agent": {[]ssh.Signer{bob, alice}, nil, ""},
		"by fingerprint": {[]ssh.Signer{alice}, func(string) string { return key.Fingerprint() },
			""},
		"a plain file without an ssh-agent": {nil, func(dir string) string { return writeKey(t, dir, private, "") },
			""},
		"by its .pub file": {nil, func(dir string) string {
			return writeKey(t, dir, private, "") + ".pub"
		}, ""},
		"an encrypted file whose key is in the ssh-agent": {[]ssh.Signer{alice},
			func(dir string) string { return writeKey(t, dir, private, "secret") }, ""},
		"an encrypted file without a terminal": {nil,
			func(dir string) string { return writeKey(t, dir, private, "secret") }, "passphrase"},
		"only another person's key": {[]ssh.Signer{bob}, nil, "none of the keys"},
		"another person's fingerprint": {[]ssh.Signer{bob},
			func(string) string { return signtest.Public(bob).Fingerprint() }, "does not list it for you"},
		"another person's file": {nil, func(dir string) string { return writeKey(t, dir, otherPrivate, "") },
			"the policy does not list key"},
		"no ssh-agent and no file": {nil, nil, "no ssh-agent"},
		"a file that is not there": {nil, func(dir string) string { return filepath.Join(dir, "nothing") },
			"no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			finder := testFinder(t)
			named := ""
			if c.inAgent != nil {
				finder.Socket = signtest.Agent(t, c.inAgent...)
			}
			if c.named != nil {
				named = c.named(t.TempDir())
			}
			err := findAndSign(t, finder, named, key)
			if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func testFinder(t *testing.T) Finder {
	return Finder{Home: t.TempDir(), NoInput: true, Term: term.New(io.Discard, io.Discard, term.Options{NoInput: true})}
}

// findAndSign finds a key and signs something with it.
func findAndSign(t *testing.T, finder Finder, name string, accepted statement.Key) error {
	t.Helper()
	signer, err := finder.Find(t.Context(), name, []statement.Key{accepted})
	if err != nil {
		return err
	}
	_, err = signer.Sign(rand.Reader, []byte("data"))
	return err
}

func TestPrivateKeyMustMatchItsPublicFile(t *testing.T) {
	private, alice := brokertest.PrivateKey(t)
	other, _ := brokertest.PrivateKey(t)
	path := writeKey(t, t.TempDir(), private, "")
	data, err := os.ReadFile(writeKey(t, t.TempDir(), other, ""))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	err = findAndSign(t, testFinder(t), path, signtest.Public(alice))
	if err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("got %v", err)
	}
}

// ssh-keygen signs with a security key that no ssh-agent holds.
func TestSignerFindsASecurityKeyInTheHomeDirectory(t *testing.T) {
	plain := brokertest.Key(t)
	securityKey := signtest.SecurityEd25519("alice")
	accepted := []statement.Key{signtest.Public(securityKey), signtest.Public(plain)}
	finder := testFinder(t)
	finder.Socket = signtest.Agent(t, plain)
	if _, err := finder.Signer(t.Context(), "", accepted, client.Verified); broker.KindOf(err) != broker.Denied {
		t.Errorf("without one: %v", err)
	}
	dir := filepath.Join(finder.Home, ".ssh")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	public := ssh.MarshalAuthorizedKey(securityKey.PublicKey())
	if err := os.WriteFile(filepath.Join(dir, "id_ed25519_sk.pub"), public, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := finder.Signer(t.Context(), "", accepted, client.Verified); broker.KindOf(err) != broker.Denied {
		t.Errorf("with only its public half: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "id_ed25519_sk"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	signer, err := finder.Signer(t.Context(), "", accepted, client.Verified)
	if err != nil {
		t.Fatal(err)
	}
	if _, byKeygen := signer.(client.PayloadSigner); !byKeygen ||
		!bytes.Equal(signer.PublicKey().Marshal(), securityKey.PublicKey().Marshal()) {
		t.Errorf("found %#v", signer)
	}
}

func TestSignerPrefersAPlainKeyWhereNoSecurityKeyIsRequired(t *testing.T) {
	plain := signtest.Ed25519("dave")
	security := signtest.SecurityEd25519("dave")
	accepted := []statement.Key{signtest.Public(security), signtest.Public(plain)} // sorted, as in a policy
	finder := Finder{Socket: signtest.Agent(t, security, plain)}
	for touch, want := range map[client.Touch]statement.Key{client.NoTouch: accepted[1], client.Touched: accepted[0]} {
		if signer, err := finder.Signer(t.Context(), "", accepted, touch); err != nil || signtest.Public(signer) != want {
			t.Errorf("touch %d: another key, or %v", touch, err)
		}
	}
}
