package privileges

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/enforce/configfiles"
)

// testMachine is a small machine in a directory.
func testMachine(t *testing.T) Machine {
	t.Helper()
	m := Machine{Root: t.TempDir(), GrantOnly: []string{"postgres"}, Now: time.Now, Limits: DefaultLimits(),
		Platform: configfiles.Debian()}
	for path, text := range map[string]string{
		"/etc/passwd": "root:x:0:0:root:/root:/bin/bash\npostgres:x:110:110::/home/postgres:/bin/bash\n" +
			"alice:x:1000:1000::/home/alice:/bin/bash\n",
		"/etc/shadow":  "root:*:19000::::::\npostgres:!:19000::::::\nalice:$6$abc$def:19000::::::\n",
		"/etc/group":   "root:x:0:\nsudo:x:27:\ndocker:x:990:\npostgres:x:110:\nalice:x:1000:\n",
		"/etc/gshadow": "",
		"/etc/sudoers": "root ALL=(ALL:ALL) ALL\n%sudo ALL=(ALL:ALL) ALL\n@includedir " +
			"/etc/sudoers.d\n",
		"/etc/ssh/sshd_config":            "UsePAM yes\n",
		"/etc/pam.d/sudo":                 "@include common-account\n",
		"/home/alice/.bashrc":             "",
		"/usr/bin/ls":                     "ls",
		"/usr/bin/passwd":                 "passwd",
		"/var/lib/dpkg/info/passwd.list":  "/.\n/bin/passwd\n",
		"/etc/systemd/system/nginx.timer": "[Timer]\n",
		"/root/.bashrc":                   "",
	} {
		writeFile(t, m, path, text, 0o644)
	}
	if err := os.Chmod(m.path("/usr/bin/passwd"), 0o4755|os.ModeSetuid); err != nil {
		t.Fatal(err)
	}
	return m
}

func writeFile(t *testing.T, m Machine, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(m.path(path)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(m.path(path), []byte(text), mode.Perm()); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(m.path(path), mode); err != nil {
		t.Fatal(err)
	}
}

func takeSnapshot(t *testing.T, m Machine) Snapshot {
	t.Helper()
	p, err := m.TakeSnapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestScanStopsAtItsLimits also checks that LeftOut says so.
func TestScanStopsAtItsLimits(t *testing.T) {
	m := testMachine(t)
	m.Limits.Files = 5
	if p := takeSnapshot(t, m); len(p.LeftOut) != 1 || !strings.Contains(p.LeftOut[0], "after 6 files") {
		t.Errorf("%q", p.LeftOut)
	}
	m.Limits.Files = 1 << 20
	m.Limits.Time = 0
	if p := takeSnapshot(t, m); len(p.LeftOut) != 1 {
		t.Errorf("%q", p.LeftOut)
	}
}
