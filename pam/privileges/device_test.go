//go:build root

package privileges

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestOnlyUsableDeviceNodesAreReported: systemd makes devices 0:0 at each login, and nobody can open them.
func TestOnlyUsableDeviceNodesAreReported(t *testing.T) {
	m := testMachine(t)
	writeFile(t, m, "/opt/tool", "", 0o644)
	before := takeSnapshot(t, m)
	for path, number := range map[string]uint64{"/opt/chr": 0, "/opt/mem": unix.Mkdev(1, 1)} {
		if err := unix.Mknod(m.path(path), unix.S_IFCHR, int(number)); err != nil {
			t.Fatal(err)
		}
	}
	found := lines(Diff(before, takeSnapshot(t, m)))
	if len(found) != 1 || !strings.Contains(found[0], "/opt/mem") {
		t.Errorf("%q", found)
	}
}
