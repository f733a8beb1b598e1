package enforce

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/pam/sudoers"
)

// An error would keep the names of accounts that the policy has released, and so lock them out.
func TestLineThatSudoSkipsStopsOnlyAFirstEnforcement(t *testing.T) {
	sudo := sudoers.Tools{Visudo: "/usr/sbin/visudo", Sudoers: filepath.Join(t.TempDir(), "sudoers")}
	if err := os.WriteFile(sudo.Sudoers, []byte("alice ALL=(ALL\n"), 0o440); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ basic, first, fails bool }{
		{true, false, false}, {true, true, true}, {false, false, true}, {false, true, true},
	} {
		sudo.Basic = c.basic
		if err := checkOthersSudoers(t.Context(), sudo, c.first); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
