//go:build root

package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
)

func TestDiskSpaceCheckReportsSmallRunDirOnlyWhenNearlyFull(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=46m"); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	for used, want := range map[int]int{16 << 20: 0, 40 << 20: 1} {
		if err := os.WriteFile(filepath.Join(dir, "used"), make([]byte, used), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := checkDiskSpace(t.Context(), HostState{RunDir: dir}); len(got) != want {
			t.Errorf("with %d MB used: %v", used>>20, got)
		}
	}
}

func TestMissingSystemdNSSModuleIsReportedOnlyIfARoleGivesGroups(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Groups = []policy.UnixGroup{"adm"}
		doc.Roles["db-admin"] = role
	})
	for tier, matters := range map[string]bool{"db": true, "other": false} {
		p := HostState{Platform: configfiles.Debian(), Chain: d.Chain, Host: broker.Host{Labels: map[string]string{"tier": tier}}}
		p.Platform.NSSSystemd = "/missing"
		if got := checkGroupLookup(t.Context(), p); (len(got) > 0) != matters {
			t.Errorf("%s: %v", tier, got)
		}
	}
}
