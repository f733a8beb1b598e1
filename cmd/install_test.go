//go:build root && slow

package cmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/packaging/testcache"
)

func TestMakeInstallInstallsAClientThatRuns(t *testing.T) {
	if err := testcache.Module(); err != nil {
		t.Fatal(err)
	}
	prefix := filepath.Join(t.TempDir(), "a prefix")
	out, err := exec.Command("make", "-s", "-C", "..", "install", "PREFIX="+prefix, "OUT="+t.TempDir()).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "add it to your PATH") {
		t.Fatalf("make install: %v\n%s", err, out)
	}
	if out, err := exec.Command(filepath.Join(prefix, "bin/pim-ssh"), "--version").CombinedOutput(); err != nil {
		t.Errorf("the installed client: %v\n%s", err, out)
	}
	for _, name := range []string{"man/man1/pim-ssh.1", "man/man5/policy.yaml.5", "bash-completion/completions/pim-ssh"} {
		if info, err := os.Stat(filepath.Join(prefix, "share", name)); err != nil || info.Size() == 0 {
			t.Errorf("%s is missing or empty: %v", name, err)
		}
	}
}
