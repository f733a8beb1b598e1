//go:build root

package cli_test

import (
	"path/filepath"
	"testing"

	"pim-ssh/cmd/pim-ssh/cli"
)

// macOS has no /run/user, and a TMPDIR for each account.
func TestRuntimeDirectoryFallsBackToTMPDIRWithoutLogind(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	want := filepath.Join(temporary, "pim-ssh-501")
	if err := mkdirOwner(want, 501); err != nil {
		t.Fatal(err)
	}
	env := &cli.Env{UID: 501, Getenv: func(string) string { return "" }}
	if got, err := env.RuntimeDir(); got != want || err != nil {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}
