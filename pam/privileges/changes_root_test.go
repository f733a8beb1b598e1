//go:build root

package privileges

import (
	"crypto/md5"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func runTool(t *testing.T, command ...string) {
	t.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%q failed: %v: %s", command, err, out)
	}
}

func dpkg(t *testing.T, m Machine, args ...string) {
	t.Helper()
	runTool(t, append([]string{"dpkg", "--root", m.Root, "--log", os.DevNull, "--force-unsafe-io", "--force-confnew"}, args...)...)
}

// install builds a Debian package and installs it with dpkg. Each file contains the version, and files in /etc are
// conffiles.
func install(t *testing.T, m Machine, name, version string, files map[string]os.FileMode) {
	t.Helper()
	tree := Machine{Root: filepath.Join(t.TempDir(), "tree")}
	var sums, conffiles string
	for _, path := range slices.Sorted(maps.Keys(files)) {
		writeFile(t, tree, path, version, files[path])
		if isBelow(path, "/etc") {
			conffiles += path + "\n"
		} else {
			sums += fmt.Sprintf("%x  %s\n", md5.Sum([]byte(version)), path[1:])
		}
	}
	writeFile(t, tree, "DEBIAN/md5sums", sums, 0o644)
	writeFile(t, tree, "DEBIAN/conffiles", conffiles, 0o644)
	writeFile(t, tree, "DEBIAN/control", "Package: "+name+"\nVersion: "+version+"\nArchitecture: all\nMaintainer: m\nDescription: d\n", 0o644)
	runTool(t, "dpkg-deb", "--build", "-Znone", tree.Root, tree.Root+".deb")
	dpkg(t, m, "--install", tree.Root+".deb")
}

func TestPackageUpgradeExplainsOnlyChangesToThatPackagesOwnFiles(t *testing.T) {
	const unit, program, job = "/usr/lib/systemd/system/tool.service", "/usr/bin/tool", "/etc/cron.d/tool"
	files := map[string]os.FileMode{unit: 0o644, program: 0o755, job: 0o644, "/usr/bin/su-tool": 0o755 | os.ModeSetuid,
		hostProgram: 0o755}
	upgrade := func(t *testing.T, m Machine, more map[string]os.FileMode) {
		next := maps.Clone(files)
		maps.Copy(next, more)
		maps.DeleteFunc(next, func(_ string, mode os.FileMode) bool { return mode == 0 })
		install(t, m, "tool", "2", next)
	}
	addAccount := func(t *testing.T, m Machine, line string) {
		text, err := os.ReadFile(m.path("/etc/passwd"))
		must(t, err)
		writeFile(t, m, "/etc/passwd", string(text)+line+"\n", 0o644)
	}
	for sentence, c := range map[string]struct {
		before, during func(*testing.T, Machine)
		want           []string
	}{
		"an upgrade that changes, adds and drops files": {during: func(t *testing.T, m Machine) {
			upgrade(t, m, map[string]os.FileMode{program: 0, "/usr/lib/systemd/tool/helper": 0o755})
		}},
		"the same version again": {during: func(t *testing.T, m Machine) { install(t, m, "tool", "1", files) }},
		"edits after an upgrade": {during: func(t *testing.T, m Machine) {
			upgrade(t, m, nil)
			writeFile(t, m, job, "mine", 0o644)
			must(t, os.Chmod(m.path(program), 0o755|os.ModeSetuid))
			must(t, os.Chown(m.path(hostProgram), 1000, 0))
			must(t, os.Remove(m.path("/usr/bin/su-tool")))
			must(t, os.Symlink("../../.."+unit, m.path("/etc/systemd/system/mine.service")))
		}, want: []string{"changed: " + job + ": cron, mode 0644",
			"planted: /etc/systemd/system/mine.service: unit, link to ../../.." + unit,
			"removed: /usr/bin/su-tool: setuid, mode 4755", "changed: " + program + ": setuid, mode 4755, was mode 0755",
			"changed: " + hostProgram + ": program, mode 0755 of 1000:0, was mode 0755"}},
		"an edited list of digests": {during: func(t *testing.T, m Machine) {
			writeFile(t, m, program, "mine", 0o755)
			writeFile(t, m, "/var/lib/dpkg/info/tool.md5sums", fmt.Sprintf("%x  usr/bin/tool\n", md5.Sum([]byte("mine"))), 0o644)
		}, want: []string{"changed: " + program + ": program, mode 0755"}},
		"an administrator's settings are replaced by the package's": {
			before: func(t *testing.T, m Machine) { writeFile(t, m, job, "hardened", 0o644) },
			during: func(t *testing.T, m Machine) { upgrade(t, m, nil) },
			want:   []string{"changed: " + job + ": cron, mode 0644", "planted: " + job + ".dpkg-old: cron, mode 0644"}},
		"an upgrade that brings a way to root": {during: func(t *testing.T, m Machine) {
			upgrade(t, m, map[string]os.FileMode{"/usr/bin/sh2": 0o755 | os.ModeSetuid, "/etc/cron.d/open": 0o666})
		}, want: []string{"planted: /etc/cron.d/open: cron, mode 0666", "planted: /usr/bin/sh2: setuid, mode 4755"}},
		"a package of the holder's own": {during: func(t *testing.T, m Machine) {
			install(t, m, "mine", "1", map[string]os.FileMode{"/etc/doas.conf": 0o440, "/etc/cron.d/mine": 0o644, "/usr/bin/a": 0o755})
		}, want: []string{"planted: /etc/doas.conf: sudo rules, mode 0440", "planted: package mine: package, version 1, with cron, program"}},
		"a package is removed": {
			before: func(t *testing.T, m Machine) {
				install(t, m, "guard", "1", map[string]os.FileMode{"/usr/bin/guard": 0o755})
			},
			during: func(t *testing.T, m Machine) { dpkg(t, m, "--remove", "guard") },
			want:   []string{"removed: package guard: package, version 1, with program"}},
		"our upgrade adds an account, and the holder another": {during: func(t *testing.T, m Machine) {
			upgrade(t, m, nil)
			addAccount(t, m, "pim-uplink:x:990:990::/:/usr/sbin/nologin\npim-mine:x:0:0::/:/usr/sbin/nologin")
		}, want: []string{"planted: /etc/passwd:pim-mine: account, uid 0, gid 0, home /, shell /usr/sbin/nologin"}},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			m := testMachine(t)
			install(t, m, "tool", "1", files)
			must(t, os.Symlink("../../.."+unit, m.path("/etc/systemd/system/enabled.service")))
			if c.before != nil {
				c.before(t, m)
			}
			before := scanAfter(t, m, Snapshot{}).Snapshot
			c.during(t, m)
			after := scanAfter(t, m, scanAfter(t, m, before).Snapshot) // the second scan reads no file again
			if diff := cmp.Diff(c.want, lines(after.Since(before))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestPackageChangesAreReportedIfEarlierScanLackedPackageData(t *testing.T) {
	m := testMachine(t)
	install(t, m, "ours", "1", map[string]os.FileMode{hostProgram: 0o755})
	install(t, m, "tool", "1", map[string]os.FileMode{"/usr/bin/tool": 0o755, "/etc/cron.d/tool": 0o644})
	unread := takeSnapshot(t, m) // the package database could not be read
	released := unread           // by an agent of 0.2.0
	released.Homes = nil
	install(t, m, "ours", "2", map[string]os.FileMode{hostProgram: 0o755, "/usr/bin/pim-new": 0o755})
	install(t, m, "tool", "2", map[string]os.FileMode{"/usr/bin/tool": 0o755, "/etc/cron.d/tool": 0o644})
	install(t, m, "mine", "1", map[string]os.FileMode{"/etc/cron.d/mine": 0o644})
	after := scanAfter(t, m, Snapshot{})
	for want, before := range map[string]Snapshot{"/etc/cron.d/mine": released,
		"/etc/cron.d/mine /etc/cron.d/tool /usr/bin/pim-new /usr/bin/tool " + hostProgram: unread} {
		var got []string
		for _, c := range after.Since(before) {
			got = append(got, c.Subject)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
