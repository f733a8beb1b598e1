//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// web1 gets db1's machine-id and state, with a live grant in it.
func TestCloneOfRunningHostIsRefused(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.grant(t, "alice", "root@db1", "1h", "bob", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	keys := s.pim(t, "alice", "known-hosts", "db1").Want(t, 0).Out
	image := s.Exec(t, "db1", "sh", "-c", "tar -C / -cz etc/machine-id var/lib/pim-ssh/host | base64").Out
	s.Put(t, "web1", "/root/image", 0o600, []byte(image))
	s.Exec(t, "web1", "sh", "-ec", `systemctl stop pim-hostd.socket pim-hostd; rm -r /var/lib/pim-ssh/host
		base64 -d /root/image | tar -C / -xz; systemctl start pim-hostd.socket pim-hostd`).Want(t, 0)

	s.awaitSuccess(t, "web1", "root", "pim-hostd doctor | grep -q 'is a clone of another running host'")
	s.ExecAs(t, "web1", "alice", "sudo", "-n", "true").Refused(t)
	wait.Within(t, "an alarm", timeout, func() bool {
		return strings.Contains(s.Journal(t, "b1", "pim-brokerd"), "machine_copied")
	})
	s.awaitSuccess(t, "db1", "root", "pim-hostd doctor | grep -q machine_copied")
	s.pim(t, "alice", "roles").Want(t, 0)
	if now := s.pim(t, "alice", "known-hosts", "db1").Want(t, 0).Out; now != keys || keys == "" {
		t.Errorf("db1 had the keys\n%sand has\n%s", keys, now)
	}
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")

	s.Kill(t, "db1") // now the copy is a machine that has moved
	s.Exec(t, "web1", "systemctl", "restart", "pim-hostd").Want(t, 0)
	s.grant(t, "erin", "db-admin@db1", "1h", "bob")
	s.awaitSuccess(t, "web1", "erin", "sudo -n -u postgres true")
}
