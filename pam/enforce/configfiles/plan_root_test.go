//go:build root

package configfiles

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The tools that read the text check it: visudo, and cvtsudoers for its meaning.
func TestGeneratedSudoersParsesAsIntendedInVisudoAndCvtsudoers(t *testing.T) {
	p := db1(Debian(), backup)
	path := filepath.Join(t.TempDir(), "sudoers")
	if err := os.WriteFile(path, []byte(p.Sudoers()), 0o440); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("visudo", "-cqf", path).CombinedOutput(); err != nil {
		t.Fatalf("visudo: %v: %s\n%s", err, out, p.Sudoers())
	}
	out, err := exec.Command("cvtsudoers", "-e", "-f", "sudoers", path).CombinedOutput()
	if err != nil {
		t.Fatalf("cvtsudoers: %v: %s", err, out)
	}
	for _, want := range []string{"ALL, !#0 ALL = (ALL : ALL) !ALL",
		"backup ALL = (root) NOPASSWD: /usr/bin/rsync --server", "Defaults pam_acct_mgmt, pam_session", "!intercept",
		"Defaults:ALL, !#0 passwd_tries=1, passprompt=\"pim-ssh: no grant"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("sudoers does not mean %q:\n%s", want, out)
		}
	}
	if deny, exempt := strings.Index(string(out), "!ALL"), strings.Index(string(out), "backup"); deny > exempt {
		t.Error("the deny must come before what it must not void: last match wins")
	}
}
