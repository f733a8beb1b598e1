package hostaddr

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// TestSSHFindsHostsInKnownHosts has ssh-keygen -F look up names: it must find the keys under each of the host's names
// and under no other.
func TestSSHFindsHostsInKnownHosts(t *testing.T) {
	keys := []statement.Key{signtest.Public(signtest.ECDSA("db1")), signtest.Public(signtest.Ed25519("db1"))}
	text := KnownHosts([]string{"db1", "10.0.0.1", "fd00::1", "[db1.example.org]:2222", "[late]:22"}, keys)
	path := filepath.Join(t.TempDir(), "known_hosts")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, found := range map[string]bool{"db1": true, "10.0.0.1": true, "fd00::1": true,
		"[db1.example.org]:2222": true, "late": true,
		"db2": false, "db1.example.org": false, "10.0.0.2": false} {
		out, err := exec.Command("ssh-keygen", "-f", path, "-F", name).Output()
		if got := strings.Count(string(out), " ssh-ed25519 ") +
			strings.Count(string(out), " ecdsa-sha2-nistp256 "); (err == nil) != found || (found && got != 2) {
			t.Errorf("%s: %v, %s", name, err, out)
		}
	}
	for name, bad := range map[string][]string{
		"no names": nil, "a star": {"*"}, "a mark": {"db?"}, "a negation": {"!db1"}, "a marker": {"@cert-authority"},
		"a list": {"a,b"},
		"a hash": {"|1|x"}, "a blank": {"a b"}, "a newline": {"a\nb"}, "a comment": {"#x"}, "an option": {"-x"},
		"nothing": {""},
	} {
		if got := KnownHosts(bad, keys); got != "" {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := KnownHosts([]string{"db1"}, []statement.Key{"ssh-ed25519 x\n* ssh-rsa y", ""}); got != "" {
		t.Errorf("keys that are none: %q", got)
	}
}
