package sudo

import (
	"os"
	"path/filepath"
	"pim-ssh/cmd/pim-ssh/cli"
	"testing"
)

func TestCommandNameResolvesToTheSameFileThatSudoWouldRun(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"true", "mine"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(dir, filepath.Join(dir, "here")); err != nil {
		t.Fatal(err)
	}
	env := &cli.Env{Getenv: func(string) string { return "relative:" + dir }}
	for typed, want := range map[string]string{
		"true": "/usr/bin/true", "/bin/true": "/usr/bin/true", "mine": dir + "/mine", dir + "/here/mine": dir + "/mine",
		"": "", dir: "", "no-such-command": "", "/etc/passwd": "",
	} {
		if got, err := findCommand(env, typed); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", typed, got, err, want)
		}
	}
}
