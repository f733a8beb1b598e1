//go:build root

package privileges

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A role's account can put endless files where its keys are read. The keys of other accounts must still be listed.
func TestThreat_EndlessKeyFilesDoNotBlockTheScan(t *testing.T) {
	for sentence, plant := range map[string]func(path string) error{
		"a pipe":                    func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"a link to what never ends": func(path string) error { return os.Symlink("/dev/zero", path) },
		"a file without a size": func(path string) error {
			return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<40))
		},
		"a directory": func(path string) error { return os.Mkdir(path, 0o700) },
	} {
		t.Run(sentence, func(t *testing.T) {
			m := testMachine(t)
			writeFile(t, m, "/root/.ssh/authorized_keys", newKey(t)+"\n", 0o600)
			path := m.path("/home/postgres/.ssh/authorized_keys")
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), plant(path)); err != nil {
				t.Fatal(err)
			}
			result := make(chan string, 1)
			go func() {
				items, err := m.StandingPrivileges(t.Context(),
					Configuration{EqualsRoot: func(string) bool { return false }}, takeSnapshot(t, m))
				result <- fmt.Sprint(items, err)
			}()
			select {
			case text := <-result:
				if !strings.Contains(text, "key: root") || !strings.Contains(text, "postgres/.ssh/authorized_keys") {
					t.Errorf("%.500s", text)
				}
			case <-time.After(time.Minute):
				t.Fatal("the look does not end")
			}
		})
	}
}

// Somebody fills their own directories, so that a scan reaches its limit before it finds what a grant left.
func TestThreat_ManyFilesDoNotHideASetuidFile(t *testing.T) {
	for _, where := range []string{"/home/alice/many", "/tmp/many", "/var/tmp/many", "/home/alice/.ssh/authorized_keys",
		"/home/postgres/.config/systemd/user"} {
		t.Run(where, func(t *testing.T) {
			m := testMachine(t)
			m.Limits.Files = 3000
			writeFile(t, m, "/var/lib/x/planted", "", 0o755)
			if err := os.Chmod(m.path("/var/lib/x/planted"), 0o755|os.ModeSetuid); err != nil {
				t.Fatal(err)
			}
			for n := range m.Limits.Files {
				writeFile(t, m, filepath.Join(where, fmt.Sprint(n)), "", 0o600)
			}
			p := takeSnapshot(t, m)
			if p.States["/var/lib/x/planted"].Kind != "setuid" {
				t.Errorf("a setuid file escapes: %q", p.LeftOut)
			}
			if !slices.ContainsFunc(p.LeftOut, func(why string) bool {
				return strings.Contains(why, "the scan stopped")
			}) {
				t.Errorf("LeftOut does not mention the rest: %q", p.LeftOut)
			}
		})
	}
}

// Root in a window makes systemd start something later, in a unit with a name like the agent's.
func TestThreat_SystemdUnitsNamedLikeOursAreStillReported(t *testing.T) {
	m := testMachine(t)
	const stem, fake = "abcdefghijklmnopqrstuvwxyz", "zyxwvutsrqponmlkjihgfedcba"
	writeFile(t, m, "/run/pim-ssh/open/"+stem+".json", "{}", 0o600)
	ours := []string{"/run/systemd/transient/pim-g-" + stem + ".service", "/run/systemd/transient/pim-g-" + stem +
		"-end.timer", "/run/systemd/transient/pim-g-" + stem + "-last.service",
		"/run/systemd/transient/pim-hostd-surface.service", "/run/pim-ssh/sudoers.d/g-" + stem}
	theirs := []string{"/run/systemd/transient/pim-update.timer", "/run/systemd/transient/pim-hostd-surface.timer",
		"/run/systemd/transient/pim-g-" + fake + ".service",
		"/run/systemd/transient/pim-g-" + stem + "-later.timer", "/run/pim-ssh/sudoers.d/g-" + fake}
	for _, path := range slices.Concat(ours, theirs) {
		writeFile(t, m, path, "", 0o644)
	}
	p := takeSnapshot(t, m)
	for _, path := range ours {
		if _, result := p.States[path]; result {
			t.Errorf("%s is reported, but is the agent's", path)
		}
	}
	for _, path := range theirs {
		if _, result := p.States[path]; !result {
			t.Errorf("%s is not reported", path)
		}
	}
}

// Anybody can make setuid files of their own. Thousands of them must not hide another one, here or in a report.
func TestThreat_ManySetuidFilesDoNotHideOthers(t *testing.T) {
	m := testMachine(t)
	const alice, docker = 1000, 990
	plant := func(path string, gid int) {
		writeFile(t, m, path, "", 0o755)
		if err := errors.Join(os.Chown(m.path(path), alice, gid),
			os.Chmod(m.path(path), 0o755|os.ModeSetuid|os.ModeSetgid)); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 1000 {
		plant(fmt.Sprintf("/home/alice/%04d", n), alice)
	}
	plant("/home/alice/zz", docker)
	p := takeSnapshot(t, m)
	theirs := 0
	for path := range p.States {
		if strings.HasPrefix(path, "/home/alice/0") {
			theirs++
		}
	}
	if theirs == 0 || theirs > 20 || p.States["/home/alice/zz"].Kind != "setuid" {
		t.Errorf("%d entries of hers, and of the group that a grant gave her: %v", theirs, p.States["/home/alice/zz"])
	}
	if !slices.ContainsFunc(p.LeftOut, func(why string) bool {
		return strings.Contains(why, "setuid files of 1000:1000")
	}) {
		t.Errorf("LeftOut does not mention the rest: %q", p.LeftOut)
	}
}
