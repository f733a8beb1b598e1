//go:build root

package report

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPodmanHelpersAreNotReportedAsLeftoverProcesses(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	for program, isReported := range map[string]bool{"/usr/bin/conmon": false, "/usr/lib/podman/aardvark-dns (deleted)": false,
		"/tmp/usr/bin/conmon": true, "/usr/bin/bash": true, "/usr/bin/pasta": true} {
		a.leftovers.escapes.proc = t.TempDir()
		dir := filepath.Join(a.leftovers.escapes.proc, "7")
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(program, filepath.Join(dir, "exe")); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{
			"stat":    "7 (conmon) S 1 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99999999999 0 0\n",
			"status":  "Uid:\t0\t0\t0\t0\n",
			"cgroup":  "0::/machine.slice/libpod-conmon-1.scope\n",
			"environ": "TMUX_TMPDIR=/run/pim-ssh/sockets/" + string(stem) + "/0\x00",
		} {
			h.WriteFile(filepath.Join(dir, name), text, 0o600)
		}
		if items := a.leftovers.escapes.find(stem, *a.leftovers.baselines[stem]); (len(items) > 0) != isReported {
			t.Errorf("%s: %q", program, items)
		}
	}
}
