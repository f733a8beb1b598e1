//go:build root

package pamtest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"
)

const blockedList = "/var/lib/pim-ssh/blocked-keys"

func TestBlockedKeyIsRefusedEvenWithoutAgent(t *testing.T) {
	h := newLoginHost(t)
	want := func(what string, code int, options ...string) {
		t.Helper()
		if got := h.ssh(append(options, "-T"), "alice", "true"); got.code != code {
			t.Errorf("%s: exit %d, want %d: %s", what, got.code, code, got.out)
		}
	}
	h.write(blockedList, h.key("host.pub")+"\x00damaged\nssh-rsa AAAA\n", 0o600)
	want("another key and damaged lines", 0)
	must(t, os.Remove(h.path(blockedList)))
	must(t, syscall.Mkfifo(h.path(blockedList), 0o600))
	want("a pipe in place of the list", 0)
	h.write("/run/pim-ssh/blocked-keys", "damaged\n"+h.key("key.pub"), 0o600)
	want("the key in the other list", 255)
	want("no command at all", 255, "-N")
	must(t, os.RemoveAll(h.path("/var/lib/pim-ssh/enforcing")))
	want("a host that observes", 0)
}

var builtSameKey = sync.OnceValues(func() (string, error) {
	source, err := filepath.Abs("testdata/samekey.c")
	if err != nil {
		return "", err
	}
	return Build(builds, Program{Output: "samekey", Sources: []string{source, "accounts.c"}, Flags: []string{"-lpam"}},
		Sanitized)
})

// blocks reports whether the module refuses shown when the key blocked is on its block list. Both are in SSH wire
// format, and shown may be a certificate.
func blocks(t testing.TB, blocked, shown []byte) bool {
	t.Helper()
	program, err := builtSameKey()
	must(t, err)
	line := func(blob []byte) string { return "type " + base64.StdEncoding.EncodeToString(blob) }
	out, err := exec.Command(program, line(blocked), line(shown)).CombinedOutput()
	if err != nil {
		t.Fatalf("samekey failed: %v\n%s", err, out)
	}
	return len(out) > 0
}

// keysOfEveryType returns a new public key of each type that a policy can list.
func keysOfEveryType(t testing.TB) (keys []ssh.PublicKey) {
	point, _, _ := ed25519.GenerateKey(rand.Reader)
	curve, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	modulus, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 4096))
	for _, public := range []any{point, &curve.PublicKey, &rsa.PublicKey{N: modulus, E: 65537}} {
		key, err := ssh.NewPublicKey(public)
		must(t, err)
		keys = append(keys, key)
	}
	curvePoint, err := curve.PublicKey.Bytes()
	must(t, err)
	for _, blob := range [][]byte{wireStrings(ssh.KeyAlgoSKED25519, string(point), "ssh:"),
		wireStrings(ssh.KeyAlgoSKECDSA256, "nistp256", string(curvePoint), "ssh:")} {
		key, err := ssh.ParsePublicKey(blob)
		must(t, err)
		keys = append(keys, key)
	}
	return keys
}

func wireStrings(all ...string) (blob []byte) {
	for _, s := range all {
		blob = append(blob, ssh.Marshal(struct{ S string }{s})...)
	}
	return blob
}

// certificate returns a certificate in SSH wire format. It has no valid signature, because sshd checks that, not the
// module.
func certificate(key, ca ssh.PublicKey) []byte {
	return (&ssh.Certificate{Key: key, SignatureKey: ca, Nonce: []byte("nonce"), Serial: 7, KeyId: "id",
		ValidPrincipals: []string{"alice"}, Signature: &ssh.Signature{Format: ca.Type()},
		Permissions: ssh.Permissions{Extensions: map[string]string{"permit-pty": ""}}}).Marshal()
}

func TestBlockedKeysOfEveryTypeAreRefused(t *testing.T) {
	keys := keysOfEveryType(t)
	others := keysOfEveryType(t)
	for i, key := range keys {
		other := others[i]
		next := keys[(i+1)%len(keys)]
		for sentence, c := range map[string]struct {
			shown   []byte
			refused bool
		}{
			"the key":                      {key.Marshal(), true},
			"a certificate of it":          {certificate(key, other), true},
			"a certificate that it signed": {certificate(next, key), true},
			"another key":                  {other.Marshal(), false},
			"another certificate":          {certificate(other, next), false},
		} {
			if blocks(t, key.Marshal(), c.shown) != c.refused {
				t.Errorf("%s: %s: want refused = %v", key.Type(), sentence, c.refused)
			}
		}
	}
	if blocks(t, keys[0].Marshal(), keys[3].Marshal()) {
		t.Error("a key blocks the security key with the same point")
	}
	var plain struct{ Type, E, N string }
	must(t, ssh.Unmarshal(keys[2].Marshal(), &plain))
	if !blocks(t, keys[2].Marshal(), wireStrings(ssh.CertAlgoRSAv01+"\x00", "nonce", "\x00"+plain.E, "\x00"+plain.N)) {
		t.Error("a certificate passes that spells the key in another way")
	}
}

// A blocked key can sign a certificate for any type of key that sshd knows, under any name that sshd accepts for it.
func TestBlockedSignerIsFoundInCertificatesOfEveryType(t *testing.T) {
	keys := keysOfEveryType(t)
	other, signer := keys[0], keys[1]
	afterKey := certificate(other, signer)[len(wireStrings(ssh.CertAlgoED25519v01, "nonce"))+4+ed25519.PublicKeySize:]
	for name, fields := range map[string][]string{
		"ssh-mldsa44-ed25519-cert":                             {"key"},
		"ssh-mldsa87-p384-cert":                                {"key"},
		"ecdsa-sha2-nistp521-cert-v01@openssh.com":             {"nistp521", "point"},
		"sk-ecdsa-sha2-nistp384-cert-v01@openssh.com":          {"nistp384", "point", "ssh:"},
		"webauthn-sk-ecdsa-sha2-nistp256-cert-v01@openssh.com": {"nistp256", "point", "ssh:"},
		"webauthn-sk-ecdsa-sha2-nistp384-cert-v01@openssh.com": {"nistp384", "point", "ssh:"},
		"rsa-sha2-512-cert-v01@openssh.com":                    {"e", "n"},
		"ssh-dss-cert-v01@openssh.com":                         {"p", "q", "g", "y"},
	} {
		shown := slices.Concat(wireStrings(name, "nonce"), wireStrings(fields...), afterKey)
		if !blocks(t, signer.Marshal(), shown) || blocks(t, other.Marshal(), shown) {
			t.Errorf("%s: the signer is not found", name)
		}
	}
}

// Older versions of sshd accept a short name, in any case, as the type of the key that signed a certificate.
func TestBlockedSignerIsFoundUnderTheShortNameOfItsType(t *testing.T) {
	blocked := wireStrings("ssh-rsa", "e", "n")
	for modulus, want := range map[string]bool{"n": true, "another": false} {
		shown := slices.Concat(wireStrings("ssh-ed25519-cert-v01@openssh.com", "nonce", "key"), make([]byte, 8+4),
			wireStrings("id", ""), make([]byte, 8+8), wireStrings("", "", "", string(wireStrings("rSa", "e", modulus)), "signature"))
		if got := blocks(t, blocked, shown); got != want {
			t.Errorf("a signer with the modulus %q is blocked: %t", modulus, got)
		}
	}
}

func TestUnreadableBlockedKeyBlocksNothing(t *testing.T) {
	key := keysOfEveryType(t)[0].Marshal()
	for _, blocked := range [][]byte{nil, []byte("junk"), key[:len(key)-1]} {
		if blocks(t, blocked, key) {
			t.Errorf("%q blocks a key", blocked)
		}
	}
}

// Whatever x/crypto reads as the blocked key is refused, and nothing is read out of bounds.
func FuzzBlockedKey(f *testing.F) {
	keys := keysOfEveryType(f)
	whole := certificate(keys[0], keys[1])
	for _, size := range []int{0, 3, 40, 70, len(whole) / 2, len(whole)} {
		f.Add(keys[0].Marshal(), whole[:size])
	}
	f.Add([]byte{0xff, 0xff, 0xff, 0xff}, keys[2].Marshal())
	f.Fuzz(func(t *testing.T, blocked, shown []byte) {
		if len(blocked)+len(shown) > 32<<10 {
			return
		}
		refused := blocks(t, blocked, shown)
		key, err := ssh.ParsePublicKey(shown)
		if cert, is := key.(*ssh.Certificate); is {
			key = cert.Key
		}
		if err == nil && key.Type() == ssh.KeyAlgoED25519 && bytes.Equal(key.Marshal(), blocked) && !refused {
			t.Error("the blocked key passes")
		}
	})
}
