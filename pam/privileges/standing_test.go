//go:build root

package privileges

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// standingPrivileges returns the privileges as text, without the fingerprints of keys.
func standingPrivileges(t *testing.T, m Machine, d Configuration) []string {
	t.Helper()
	d.EqualsRoot = func(group string) bool { return slices.Contains([]string{"sudo", "docker", "disk"}, group) }
	items, err := m.StandingPrivileges(t.Context(), d, takeSnapshot(t, m))
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, i := range items {
		text := i.String()
		if before, after, found := strings.Cut(text, " SHA256:"); found {
			_, rest, _ := strings.Cut(after, " ")
			text = before + " " + rest
		}
		out = append(out, text)
	}
	return out
}

func edit(t *testing.T, m Machine, path, old, with string) {
	t.Helper()
	text, err := os.ReadFile(m.path(path))
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("%s does not contain %q: %s, %v", path, old, text, err)
	}
	if err := os.WriteFile(m.path(path), []byte(strings.Replace(string(text), old, with, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestEveryKindOfStandingPrivilegeIsListedInBothModes has each kind of standing privilege, on an observing and on an
// enforcing host.
func TestEveryKindOfStandingPrivilegeIsListedInBothModes(t *testing.T) {
	if err := os.MkdirAll("/run/sshd", 0o755); err != nil {
		t.Fatal(err)
	}
	aKey := newKey(t)
	for sentence, c := range map[string]struct {
		do        func(*testing.T, Machine)
		observing []string
		enforcing []string // nil: the same
	}{
		"nobody": {func(*testing.T, Machine) {}, nil, nil},
		"a second root": {func(t *testing.T, m Machine) {
			edit(t, m, "/etc/passwd", "alice:x:1000", "toor:x:0:0::/:/bin/sh\nalice:x:1000")
		},
			[]string{"uid 0: toor: home /, shell /bin/sh"}, nil},
		"members of groups": {func(t *testing.T, m Machine) {
			edit(t, m, "/etc/group", "docker:x:990:", "docker:x:990:alice,postgres")
			edit(t, m, "/etc/group", "sudo:x:27:", "sudo:x:27:alice")
		}, []string{"group: alice: docker, equals root", "group: alice: sudo, what sudo's rules say of it",
			"group: postgres: docker, equals root", "password: alice: set; sudo, by group sudo"},
			[]string{"group: alice: docker, equals root", "group: alice: sudo, what sudo's rules say of it",
				"group: postgres: docker, equals root", "password: alice: set; group docker"}},
		"a primary group": {func(t *testing.T, m Machine) {
			edit(t, m, "/etc/passwd", "alice:x:1000:1000", "alice:x:1000:990")
		},
			[]string{"group: alice: docker, equals root", "password: alice: set; group docker"}, nil},
		"sudo rules": {func(t *testing.T, m Machine) {
			writeFile(t, m, "/etc/sudoers.d/aa",
				"User_Alias OPS = alice, %ops\nOPS ALL=(ALL) NOPASSWD: ALL\nbob ALL=(postgres) /usr/bin/id\n", 0o440)
		}, []string{"password: alice: set; sudo", "sudo rule: %ops: (ALL) NOPASSWD: ALL, in /etc/sudoers.d/aa",
			"sudo rule: %sudo: (ALL) ALL, in /etc/sudoers",
			"sudo rule: alice: (ALL) NOPASSWD: ALL, in /etc/sudoers.d/aa",
			"sudo rule: bob: (postgres) /usr/bin/id, in /etc/sudoers.d/aa"},
			[]string{"sudo rule: %ops: (ALL) NOPASSWD: ALL, in /etc/sudoers.d/aa, " + voidNote,
				"sudo rule: %sudo: (ALL) ALL, in /etc/sudoers, " + voidNote,
				"sudo rule: alice: (ALL) NOPASSWD: ALL, in /etc/sudoers.d/aa, " + voidNote,
				"sudo rule: bob: (postgres) /usr/bin/id, in /etc/sudoers.d/aa, " + voidNote}},
		"what enforce writes, and a grant's": {func(t *testing.T, m Machine) {
			writeFile(t, m, "/etc/sudoers.d/zz-pim-ssh",
				"ALL, !\\#0 ALL=(ALL:ALL) !ALL\nbackup ALL=(root) NOPASSWD: /usr/bin/rsync -a\n@includedir "+
					"/run/pim-ssh/sudoers.d\n", 0o440)
			writeFile(t, m, "/run/pim-ssh/sudoers.d/g-aaaa", "alice ALL=(root) NOPASSWD: ALL\n", 0o440)
			writeFile(t, m, "/run/pim-ssh/sudoers.d/zz", "bob ALL=(root) NOPASSWD: ALL\n", 0o440)
		}, []string{"sudo rule: %sudo: (ALL) ALL, in /etc/sudoers",
			"sudo rule: backup: (root) NOPASSWD: /usr/bin/rsync -a, in /etc/sudoers.d/zz-pim-ssh",
			"sudo rule: bob: (root) NOPASSWD: ALL, in /run/pim-ssh/sudoers.d/zz"},
			[]string{"exempt: backup: (root) NOPASSWD: /usr/bin/rsync -a, in /etc/sudoers.d/zz-pim-ssh",
				"sudo rule: %sudo: (ALL) ALL, in /etc/sudoers, " + voidNote,
				"sudo rule: bob: (root) NOPASSWD: ALL, in /run/pim-ssh/sudoers.d/zz"}},
		"the custodians' rule": {func(t *testing.T, m Machine) {
			writeFile(t, m, "/etc/sudoers.d/zz-pim-ssh",
				"ALL, !#0 ALL=(ALL:ALL) !ALL\nbreakglass ALL=(ALL:ALL) NOPASSWD: ALL\n", 0o440)
		}, []string{"break-glass: breakglass: sudo rule: (ALL) NOPASSWD: ALL, in /etc/sudoers.d/zz-pim-ssh"}, nil},
		"keys and passwords of root and of a grant-only account": {func(t *testing.T, m Machine) {
			writeFile(t, m, "/root/.ssh/authorized_keys", "# me\n"+aKey+" laptop\n", 0o600)
			writeFile(t, m, "/home/postgres/.ssh/authorized_keys", "from=\"10.0.0.1\" "+aKey+" jump\n", 0o600)
			edit(t, m, "/etc/shadow", "root:*:", "root:$6$a$b:")
			edit(t, m, "/etc/shadow", "postgres:!:", "postgres::")
		}, []string{"key: postgres: ssh-ed25519 jump, in /home/postgres/.ssh/authorized_keys; roles reach it",
			"key: root: ssh-ed25519 laptop, in /root/.ssh/authorized_keys; uid 0",
			"password: postgres: empty: anybody is let in; roles reach it", "password: root: set; uid 0"},
			[]string{"key: postgres: ssh-ed25519 jump, in /home/postgres/.ssh/authorized_keys; roles reach it",
				"key: root: ssh-ed25519 laptop, in /root/.ssh/authorized_keys; uid 0",
				"password: postgres: empty: anybody is let in; roles reach it, " + voidNote,
				"password: root: set; uid 0"}},
		"keys that sshd is configured to ignore": {func(t *testing.T, m Machine) {
			writeFile(t, m, "/root/.ssh/authorized_keys", aKey+" laptop\n", 0o600)
			writeFile(t, m, "/etc/ssh/sshd_config", "AuthorizedKeysFile none\n", 0o644)
		}, nil, nil},
		"keys elsewhere": {func(t *testing.T, m Machine) {
			writeFile(t, m, "/etc/ssh/keys/root", aKey+" laptop\n", 0o600)
			writeFile(t, m, "/etc/ssh/sshd_config", "AuthorizedKeysFile /etc/ssh/keys/%u .none\n", 0o644)
		}, []string{"key: root: ssh-ed25519 laptop, in /etc/ssh/keys/root; uid 0"}, nil},
		"setuid files": {func(t *testing.T, m Machine) { writeFile(t, m, "/opt/x/sh", "", 0o755|os.ModeSetuid) },
			[]string{"setuid: /opt/x/sh: mode 4755, of no package"}, nil},
		"break-glass": {func(t *testing.T, m Machine) {
			edit(t, m, "/etc/passwd", "alice:x:1000", "breakglass:x:0:0::/var/bg:/bin/sh\nalice:x:1000")
			writeFile(t, m, "/var/bg/.ssh/authorized_keys", aKey+" safe\n", 0o600)
		}, []string{"break-glass: breakglass: key: ssh-ed25519 safe, in /var/bg/.ssh/authorized_keys; uid 0",
			"break-glass: breakglass: uid 0: home /var/bg, shell /bin/sh"}, nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := testMachine(t)
			c.do(t, m)
			d := Configuration{Exempt: []string{"backup"}, BreakGlass: []string{"breakglass"}}
			always := []string{"sudo rule: %sudo: (ALL) ALL, in /etc/sudoers"}
			want := func(rows []string, void string) []string {
				if strings.Contains(strings.Join(rows, "\n"), always[0]) {
					return rows
				}
				return sortedWith(rows, always[0]+void)
			}
			if diff := cmp.Diff(want(c.observing, ""), standingPrivileges(t, m, d)); diff != "" {
				t.Errorf("observing: %s", diff)
			}
			d.Enforcing = true
			if c.enforcing == nil {
				c.enforcing = c.observing
			}
			if diff := cmp.Diff(want(c.enforcing, ", "+voidNote), standingPrivileges(t, m, d)); diff != "" {
				t.Errorf("enforcing: %s", diff)
			}
		})
	}
}

func sortedWith(rows []string, one string) []string {
	out := []string{}
	put := false
	for _, r := range rows {
		if !put && r > one {
			out = append(out, one)
			put = true
		}
		out = append(out, r)
	}
	if !put {
		out = append(out, one)
	}
	return out
}

func newKey(t *testing.T) string {
	t.Helper()
	file := t.TempDir() + "/k"
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f",
		file).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen failed: %v: %s", err, out)
	}
	text, err := os.ReadFile(file + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

const voidNote = "void while this host enforces"
