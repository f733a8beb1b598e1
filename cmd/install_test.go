//go:build root && slow

package cmd

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/packaging/test/testcache"
)

// copySource returns a copy of the source without .git, in a folder with a space in its name.
func copySource(t *testing.T) string {
	if err := testcache.Module(); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "my downloads")
	runIn(t, "..", "sh", "-ec", `mkdir "$0"; tar --exclude ./.git --exclude ./build --exclude ./.cache -c . | tar -xC "$0"`, dir)
	return dir
}

func TestMakeWorksInADownloadedZIP(t *testing.T) {
	source := copySource(t)
	t.Run("try", func(t *testing.T) { checkTry(t, source) })
	t.Run("install", func(t *testing.T) { checkInstall(t, source) })
	t.Run("the C code", func(t *testing.T) { runIn(t, source, "make", "-s", "build/pim-principals") })
}

func checkTry(t *testing.T, source string) {
	try := exec.Command("make", "-s", "-C", source, "try")
	try.Stderr = t.Output()
	try.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	tour, err := try.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := try.Start(); err != nil {
		t.Fatal(err)
	}
	defer try.Wait()
	defer syscall.Kill(-try.Process.Pid, syscall.SIGTERM)

	for lines := bufio.NewScanner(tour); lines.Scan(); {
		if step, isFirst := strings.CutPrefix(lines.Text(), "1. "); isFirst {
			if !strings.HasPrefix(step, "alice has requested root") {
				t.Errorf("the step does not begin with alice's request: %s", step)
			}
			return
		}
	}
	t.Error("make try printed no tour")
}

func checkInstall(t *testing.T, source string) {
	prefix := filepath.Join(t.TempDir(), "a prefix")
	install := exec.Command("make", "-s", "-C", source, "install", "PREFIX="+prefix)
	install.Env = append(os.Environ(), "SHELL=/bin/zsh", "SOURCE_DATE_EPOCH=")
	out, err := install.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "~/.zshrc") || !strings.Contains(string(out), "export PATH=") {
		t.Fatalf("make install: %v\n%s", err, out)
	}
	runIn(t, prefix, filepath.Join(prefix, "bin/pim-ssh"), "--version")
	for _, name := range []string{"man/man1/pim-ssh.1", "man/man5/policy.yaml.5", "bash-completion/completions/pim-ssh"} {
		if info, err := os.Stat(filepath.Join(prefix, "share", name)); err != nil || info.Size() == 0 {
			t.Errorf("%s is missing or empty: %v", name, err)
		}
	}
}

func TestGitArchiveEmbedsCommitHashAndTime(t *testing.T) {
	runIn(t, "..", "sh", "-exc", `git() { command git -c safe.directory='*' "$@"; }
		unset COMMIT SOURCE_DATE_EPOCH
		want=$(git log -1 --abbrev=12 --format='%h %ct')
		git archive HEAD packaging/commit.sh | tar -xC "$0"
		cd "$0"
		test "$(packaging/commit.sh hash) $(packaging/commit.sh time)" = "$want"`, t.TempDir())
}
