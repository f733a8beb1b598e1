package privileges

import (
	"encoding/json/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/enforce/configfiles"
)

// testMachine returns a small Debian machine whose root is a temporary directory.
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

func TestScanSaysThatItStoppedAtItsLimits(t *testing.T) {
	for _, limits := range []Limits{{Files: 1, Time: time.Hour}, {Files: 1 << 20}} {
		m := testMachine(t)
		whole := takeSnapshot(t, m)
		m.Limits.Files, m.Limits.Time = limits.Files, limits.Time
		p := takeSnapshot(t, m)
		if len(p.LeftOut) != 1 || !strings.Contains(p.Stopped(), "/home") {
			t.Errorf("%+v: %q", limits, p.LeftOut)
		}
		if changes := append(Scan{Snapshot: p}.Since(whole), Scan{Snapshot: whole}.Since(p)...); len(changes) > 0 {
			t.Errorf("%+v: what was not reached counts as changed: %q", limits, lines(changes))
		}
	}
}

func TestNamesThatAreNotUTF8CanBeSaved(t *testing.T) {
	m := testMachine(t)
	writeFile(t, m, "/tmp/\xff", "", 0o755|os.ModeSetuid)
	must(t, os.Symlink("\xfe", m.path("/etc/systemd/link")))
	p := takeSnapshot(t, m)
	if _, err := json.Marshal(p); err != nil || p.States[`/tmp/\xff`].Kind != setuidFile {
		t.Errorf("%v: %v", err, p.States)
	}
}

func FuzzStoreSettings(f *testing.F) {
	f.Add(`{"data-root": "/srv/docker/"}`)
	f.Add("[storage]\ngraphroot = '/srv/../x'\n")
	f.Add("alice:4294967295:65536\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, path := range parseMovedStores(text) {
			if !filepath.IsAbs(path) || strings.Contains(path, "/../") {
				t.Errorf("%q names the store %q", text, path)
			}
		}
		for _, r := range parseIDRanges(text) {
			if r.first > 0 && (idRanges{r}).ownersOf(0) != nil {
				t.Errorf("%+v contains root", r)
			}
		}
	})
}
