//go:build lab && soak

package lab

import (
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// release020 is the commit of 0.2.0, the last release without pim-uplink.
const release020 = "7668ebb802bc16f22ca6ab3fc571bcca80117cf3"

// An enforcing host goes back to 0.2.0 and up again. The downgrade leaves nothing of the uplink, and a
// session lives through the upgrade.
func TestUpgradeFromAReleaseWithoutUplink(t *testing.T) {
	parallel(t)
	source := packageRelease(t, release020)
	s := fullLab{labtest.Up(t, "--unrecorded")} // 0.2.0 cannot read a policy that records
	s.Put(t, "db1", "/root/old.deb", 0o644, read(t, debs(t, filepath.Join(source, "build"))["pim-ssh-host"]))
	s.Put(t, "db1", "/root/new.deb", 0o644, read(t, packages(t)["pim-ssh-host"]))
	root := func(line string) string { return s.Exec(t, "db1", "sh", "-ec", line).Want(t, 0).Out }
	install := func(file, connected string) {
		root("DEBIAN_FRONTEND=noninteractive dpkg -i " + file)
		s.awaitSuccess(t, "db1", "root", "ss -Htnp dport 7443 | grep -q "+connected)
	}

	install("/root/old.deb", "pim-hostd")
	if left := root("getent passwd pim-uplink || true; systemctl list-units --no-legend 'pim-uplink*'; find /run/pim-ssh -name 'uplink*'; " +
		"sed -n '/^auth.*pam_pim/p' /etc/pam.d/sudo /etc/pam.d/sudo-i"); left != "" {
		t.Errorf("left after the downgrade:\n%s", left)
	}
	id := s.grant(t, "alice", "db-admin@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres setsid -f sleep 7961 >/dev/null 2>&1")
	s.awaitRunning(t, "db1", "sleep 7961")

	install("/root/new.deb", "pim-uplink")
	s.awaitSuccess(t, "db1", "root", "pim-hostd doctor")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	if sockets := root("ss -Htuwanp"); strings.Contains(sockets, "pim-hostd") || len(s.running(t, "db1", "sleep 7961")) == 0 {
		t.Errorf("the session has ended, or root has a socket:\n%s", sockets)
	}
	s.pim(t, "dave", "revoke", id, "--why", "enough").Ended(t)
	wait.Within(t, "the session gone", timeout, func() bool { return len(s.running(t, "db1", "sleep 7961")) == 0 })
}
