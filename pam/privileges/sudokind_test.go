//go:build root

package privileges

import (
	"os"
	"path/filepath"
	"testing"
)

// Only the link of sudo was moved: the system's visudo is still the classic one.
func TestSudoImplementationIsDetectedFromSudoSymlink(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "sudo")
	const withoutEnds = "#!/bin/sh\nsed 's/NOTAFTER/(/' | /usr/sbin/visudo \"$@\"\n"
	for name, text := range map[string]string{"sudo": "", "visudo": withoutEnds} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Join(dir, "sudo"), link); err != nil {
		t.Fatal(err)
	}
	m := Machine{Root: "/"}
	m.Platform.Sudo.Program = link
	m.Platform.Sudo.Visudo = "/usr/sbin/visudo"
	if !m.hasBasicSudo(t.Context()) {
		t.Error("the visudo of another sudo was asked")
	}
}
