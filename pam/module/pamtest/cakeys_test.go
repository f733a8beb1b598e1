//go:build root

package pamtest

import (
	"bytes"
	"encoding/base64"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"
)

// sshd trusts the CA for alice, whom no role covers. No agent runs.
func TestOurCACertificateWithoutGrantIsRefusedWhenAgentIsDown(t *testing.T) {
	const caFile = "/etc/ssh/pim-ssh-ca.pub"
	h := newLoginHost(t)
	ca := h.key("ca.pub")
	h.write("/run/plain.pub", h.key("key.pub"), 0o644)
	must(t, exec.Command("ssh-keygen", "-s", h.keys+"/ca", "-I", "x", "-n", "alice", h.path("/run/plain.pub")).Run())
	want := func(what string, code int, options ...string) {
		t.Helper()
		if got := h.ssh(append(options, "-T"), "alice", "true"); got.code != code {
			t.Errorf("%s: exit %d, want %d: %s", what, got.code, code, got.out)
		}
	}
	must(t, syscall.Mkfifo(h.path(caFile), 0o600))
	want("a plain key, with a pipe instead of the list", 0)
	must(t, os.Remove(h.path(caFile)))
	want("a plain key, without a list", 0)
	h.write(caFile, ca, 0o644)
	want("a plain key", 0)

	const certified = "-oCertificateFile=/run/plain-cert.pub"
	h.write("/etc/ssh/test_keys", "cert-authority "+ca, 0o644)
	want("our CA", 255, certified)
	h.write(caFile, h.key("host.pub")+"\x00damaged\n\n \n"+ca[:37], 0o644)
	want("another CA, with a damaged list", 0, certified)
	h.write(caFile, "damaged\n#"+ca, 0o644)
	want("a former CA", 255, certified)
	must(t, os.RemoveAll(h.path("/var/lib/pim-ssh/enforcing")))
	want("a host that observes", 0, certified)
}

var builtUsedKey = sync.OnceValues(func() (string, error) {
	source, err := filepath.Abs("testdata/usedkey.c")
	if err != nil {
		return "", err
	}
	sources := []string{source, "accounts.c", "blockedkeys.c"}
	return Build(builds, Program{Output: "usedkey", Sources: sources, Flags: []string{"-lpam"}}, Sanitized)
})

// usesCA reports whether the module detects that a login used the CA key ca. The login has two authentication methods,
// and the second used shown. Both arguments are in SSH wire format.
func usesCA(t testing.TB, ca, shown []byte) bool {
	t.Helper()
	program, err := builtUsedKey()
	must(t, err)
	encode := base64.StdEncoding.EncodeToString
	out, err := exec.Command(program, "type "+encode(ca), "password\nmethod type "+encode(shown)+"\n").CombinedOutput()
	if err != nil {
		t.Fatalf("usedkey failed: %v\n%s", err, out)
	}
	return len(out) > 0
}

func TestOurCAIsRecognizedForEveryKeyType(t *testing.T) {
	others := keysOfEveryType(t)
	for i, ca := range keysOfEveryType(t) {
		whole := ca.Marshal()
		other := others[i]
		var parts struct {
			Type string
			Rest []byte `ssh:"rest"`
		}
		must(t, ssh.Unmarshal(whole, &parts))
		respelled := append(wireStrings(strings.ToUpper(parts.Type)+"\x00"), parts.Rest...)
		for sentence, c := range map[string]struct {
			listed, shown []byte
			want          bool
		}{
			"its certificate":                  {whole, certificate(other, ca), true},
			"the key itself":                   {whole, whole, true},
			"an unknown type, in another form": {whole, wireStrings("new-cert", string(respelled), "signature"), true},
			"another CA's certificate":         {whole, certificate(other, other), false},
			"a line that is cut short":         {whole[:36], certificate(other, other), false},
		} {
			if usesCA(t, c.listed, c.shown) != c.want {
				t.Errorf("%s: %s: want %v", ca.Type(), sentence, c.want)
			}
		}
	}
}

// A whole key is found wherever it is, and nothing is read out of bounds.
func FuzzCAKey(f *testing.F) {
	keys := keysOfEveryType(f)
	shortest := keys[0].Marshal()
	f.Add(shortest, certificate(keys[1], keys[0]))
	f.Add([]byte{}, []byte{0xff})
	f.Fuzz(func(t *testing.T, ca, shown []byte) {
		if len(ca)+len(shown) > 32<<10 {
			return
		}
		found := usesCA(t, ca, shown)
		if !found && len(ca) >= len(shortest) && bytes.Contains(shown, ca) {
			t.Error("the CA key passes")
		}
	})
}
