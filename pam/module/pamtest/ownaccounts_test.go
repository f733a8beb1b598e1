//go:build root

package pamtest

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// sshd accepts alice's key in each case, as when it knows her by another spelling. No agent runs.
func TestModuleRefusesUnlistedKeysForUsersOwnAccountsWithoutAgent(t *testing.T) {
	const keys, noted = "/etc/ssh/pim-ssh-own-keys/", "/var/lib/pim-ssh/directory-accounts/alice"
	h := newLoginHost(t)
	want := func(what string, code int) {
		t.Helper()
		if got := h.ssh([]string{"-T"}, "alice", "true"); got.code != code {
			t.Errorf("%s: exit %d, want %d: %s", what, got.code, code, got.out)
		}
	}
	h.write(keys+".directory", "alice2:\n", 0o644)
	want("a local account that no person had", 0)
	h.write(noted, "", 0o644)
	want("one that somebody from the directory had", 255)
	h.write(keys+".directory", "alice:\n", 0o644)
	want("an exception", 0)
	h.write(keys+"alice", bareKey(h.key("host.pub")), 0o644)
	want("another listed key", 255)
	h.write(keys+"alice", bareKey(h.key("host.pub"))+bareKey(h.key("key.pub")), 0o644)
	want("her listed key", 0)
	h.write("/etc/pim-ssh-accounts/61001", "", 0o600)
	want("an account that was made", 255)
	must(t, os.RemoveAll(h.path("/etc/pim-ssh-accounts")))
	must(t, os.RemoveAll(h.path(keys)))
	want("a host without own accounts", 0)
	alice := regexp.MustCompile(`alice:x:61001:(\d+):[^:]*`)
	h.write("/etc/passwd", alice.ReplaceAllString(passwd, "alice:x:2010000007:$1:Alice"), 0o644)
	want("an administrator's account with such a uid", 0)
	h.write("/etc/passwd", alice.ReplaceAllString(passwd, "alice:x:2010000007:$1:made by pim-ssh"), 0o644)
	want("one that was made, after all bindings are lost", 255)
	must(t, os.RemoveAll(h.path("/var/lib/pim-ssh/enforcing")))
	want("a host that observes", 0)
}

// bareKey returns a public key's line without its comment.
func bareKey(line string) string { return strings.Join(strings.Fields(line)[:2], " ") + "\n" }
