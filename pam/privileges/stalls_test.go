//go:build root

package privileges

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/hosttest/mounttest"
)

func TestScanSkipsAndListsHungFileSystemsAndReportsTheRest(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	for name, c := range map[string]struct{ mount, link, skipped string }{
		"a home":                   {"/home/postgres", "", "/home/postgres"},
		"all homes":                {"/home", "", "/home"},
		"a mount that is searched": {"/mnt/share", "", "/mnt/share"},
		"a watched directory":      {"/etc/cron.d", "", "/etc/cron.d"},
		"the target of a link":     {"/share", "/home/alice/.ssh", "/home/alice/.ssh"},
	} {
		t.Run(name, func(t *testing.T) {
			m := testMachine(t)
			m.Limits.Stall = 2 * time.Second
			writeFile(t, m, c.mount+"/.bashrc", "", 0o644)
			writeFile(t, m, "/home/postgres/.ssh/authorized_keys", "", 0o600)
			writeFile(t, m, "/etc/sudoers.d/README", "", 0o440)
			if c.link != "" {
				if err := os.Symlink(m.path(c.mount), m.path(c.link)); err != nil {
					t.Fatal(err)
				}
			}
			before := takeSnapshot(t, m)
			writeFile(t, m, "/etc/sudoers.d/backdoor", "alice ALL=(ALL) ALL\n", 0o440)
			resume := mounttest.Hang(t, m.path(c.mount))

			hung := takeSnapshot(t, m)
			if !slices.Equal(hung.Skipped, []string{c.skipped}) ||
				!slices.Equal(hung.LeftOut, []string{c.skipped + ": the file system does not respond"}) {
				t.Errorf("skipped %q, left out %q", hung.Skipped, hung.LeftOut)
			}
			changes := Scan{Snapshot: hung}.Since(before)
			if len(changes) != 1 || !strings.HasPrefix(changes[0].Line(), "planted: /etc/sudoers.d/backdoor") {
				t.Errorf("changes: %+v", changes)
			}
			standing, err := m.StandingPrivileges(t.Context(), Configuration{EqualsRoot: func(string) bool { return false }}, hung)
			if len(standing) == 0 {
				t.Errorf("no standing privileges: %v", err)
			}
			if host, err := m.Inventory(t.Context()); len(host.Accounts) != 3 {
				t.Errorf("accounts %+v: %v", host.Accounts, err)
			}

			resume()
			if changes := (Scan{Snapshot: takeSnapshot(t, m)}).Since(hung); len(changes) > 0 {
				t.Errorf("what responds again counts as changed: %+v", changes)
			}
		})
	}
}
