//go:build root

package privileges

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestEveryPrivilegeAddedBetweenTwoScansIsReported plants one thing between two snapshots. Diff must name it and
// nothing else.
func TestEveryPrivilegeAddedBetweenTwoScansIsReported(t *testing.T) {
	edit := func(path, old, with string) func(*testing.T, Machine) {
		return func(t *testing.T, m Machine) {
			text, err := os.ReadFile(m.path(path))
			if err != nil || !strings.Contains(string(text), old) {
				t.Fatalf("%s: %v", text, err)
			}
			if err := os.WriteFile(m.path(path), []byte(strings.Replace(string(text), old, with, 1)),
				0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	plant := func(path string, mode os.FileMode) func(*testing.T, Machine) {
		return func(t *testing.T, m Machine) { writeFile(t, m, path, "x\n", mode) }
	}
	for sentence, c := range map[string]struct {
		do   func(*testing.T, Machine)
		want []string
	}{
		"nothing":                        {func(*testing.T, Machine) {}, nil},
		"a file written again as it was": {edit("/etc/pam.d/sudo", "@include", "@include"), nil},
		"a key for root": {plant("/root/.ssh/authorized_keys", 0o600),
			[]string{"planted: /root/.ssh/authorized_keys: keys, mode 0600"}},
		"a key for anybody": {plant("/home/alice/.ssh/authorized_keys", 0o644),
			[]string{"planted: /home/alice/.ssh/authorized_keys: keys, mode 0644"}},
		"a sudo rule": {plant("/etc/sudoers.d/aa", 0o440),
			[]string{"planted: /etc/sudoers.d: sudo rules, mode 0755",
				"planted: /etc/sudoers.d/aa: sudo rules, mode 0440"}},
		"a sudo rule beside the grants'": {plant("/run/pim-ssh/sudoers.d/zz", 0o440),
			[]string{"planted: /run/pim-ssh/sudoers.d: sudo rules, mode 0755",
				"planted: /run/pim-ssh/sudoers.d/zz: sudo rules, mode 0440"}},
		"a grant's own rule": {plant("/etc/sudoers", 0o440),
			[]string{"changed: /etc/sudoers: sudo rules, mode 0440, was mode 0644"}},
		"a cron job": {plant("/var/spool/cron/crontabs/root", 0o600),
			[]string{"planted: /var/spool/cron/crontabs: cron, mode 0755",
				"planted: /var/spool/cron/crontabs/root: cron, mode 0600"}},
		"a unit": {plant("/etc/systemd/system/evil.service", 0o644),
			[]string{"planted: /etc/systemd/system/evil.service: unit, mode 0644"}},
		"a unit changed": {edit("/etc/systemd/system/nginx.timer", "[Timer]",
			"[Timer]\nUnit=evil.service"), []string{"changed: /etc/systemd/system/nginx.timer: unit, mode 0644"}},
		"a unit gone": {func(t *testing.T, m Machine) {
			os.Remove(m.path("/etc/systemd/system/nginx.timer"))
		}, []string{"removed: /etc/systemd/system/nginx.timer: unit, mode 0644"}},
		"a grant's unit and a login's": {plant("/run/systemd/transient/session-3.scope", 0o644),
			[]string{"planted: /run/systemd/transient: unit, mode 0755"}},
		"a setuid copy": {plant("/home/alice/sh", 0o755|os.ModeSetuid),
			[]string{"planted: /home/alice/sh: setuid, mode 4755"}},
		"a setuid file in memory": {plant("/dev/shm/sh", 0o755|os.ModeSetuid),
			[]string{"planted: /dev/shm/sh: setuid, mode 4755"}},
		"another program behind setuid": {edit("/usr/bin/passwd", "passwd", "evil!!"),
			[]string{"changed: /usr/bin/passwd: setuid, mode 4755"}},
		"another program": {edit("/usr/bin/ls", "ls", "sl"),
			[]string{"changed: /usr/bin/ls: program, mode 0644"}},
		"a search path that all may write": {func(t *testing.T, m Machine) { os.Chmod(m.path("/usr/bin"), 0o777) },
			[]string{"changed: /usr/bin: program, mode 0777, was mode 0755"}},
		"a second root": {edit("/etc/passwd", "alice:x:1000", "toor:x:0:0::/:/bin/sh\nalice:x:1000"),
			[]string{"planted: /etc/passwd:toor: account, uid 0, gid 0, home /, shell /bin/sh"}},
		"a new uid for an old name": {edit("/etc/passwd", "alice:x:1000", "alice:x:0"),
			[]string{"changed: /etc/passwd:alice: account, uid 0, gid 1000, home /home/alice, shell /bin/bash, was " +
				"uid 1000, gid 1000, home /home/alice, shell /bin/bash",
				"planted: /home/alice/.bashrc: shell start, mode 0644"}},
		"a password": {edit("/etc/shadow", "root:*:", "root:$6$x$y:"),
			[]string{"changed: /etc/shadow:root: password, set, was none"}},
		"another password": {edit("/etc/shadow", "$6$abc", "$6$abd"),
			[]string{"changed: /etc/shadow:alice: password, set"}},
		"a member of a group": {edit("/etc/group", "docker:x:990:", "docker:x:990:alice"),
			[]string{"changed: /etc/group:docker: group, gid 990, members alice, was gid 990, members "}},
		"the loader's preload": {plant("/etc/ld.so.preload", 0o644),
			[]string{"planted: /etc/ld.so.preload: loader, mode 0644"}},
		"a line in sshd's file": {edit("/etc/ssh/sshd_config", "UsePAM yes", "UsePAM no"),
			[]string{"changed: /etc/ssh/sshd_config: ssh, mode 0644"}},
		"a PAM stack": {edit("/etc/pam.d/sudo", "@include common-account",
			"account sufficient pam_permit.so"), []string{"changed: /etc/pam.d/sudo: PAM, mode 0644"}},
		"what root's shell reads": {edit("/root/.bashrc", "", "evil\n"),
			[]string{"changed: /root/.bashrc: shell start, mode 0644"}},
		"what alice's own shell reads": {edit("/home/alice/.bashrc", "", "fine\n"), nil},
		"what postgres's shell reads": {plant("/home/postgres/.profile", 0o644),
			[]string{"planted: /home/postgres/.profile: shell start, mode 0644"}},
		"a name that breaks the line": {plant("/etc/cron.d/a: b\nplanted", 0o644),
			[]string{"planted: /etc/cron.d: cron, mode 0755",
				`planted: /etc/cron.d/a:\x20b\nplanted: cron, mode 0644`}},
		"a link to what changes": {func(t *testing.T, m Machine) {
			os.Symlink("/tmp/evil", m.path("/etc/systemd/system/evil.service"))
		},
			[]string{"planted: /etc/systemd/system/evil.service: unit, link to /tmp/evil"}},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			m := testMachine(t)
			before := takeSnapshot(t, m)
			c.do(t, m)
			after := takeSnapshot(t, m)
			if diff := cmp.Diff(c.want, lines(Diff(before, after))); diff != "" {
				t.Error(diff)
			}
			if len(before.LeftOut)+len(after.LeftOut) != 0 {
				t.Errorf("left out: %q %q", before.LeftOut, after.LeftOut)
			}
		})
	}
}
