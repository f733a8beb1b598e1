//go:build lab && slow

package lab

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// A host with a full disk reports every login. What it really loses is a gap, and a break-glass session reaches an alert
// and a review on a full disk, and after the host was removed and enrolled again.
func TestAHostLosesNoReportSilently(t *testing.T) {
	parallel(t)
	const host, stop, start = "db1", "systemctl stop pim-hostd.socket pim-hostd\n", "systemctl start pim-hostd.socket pim-hostd\n"
	lab := labtest.Up(t, "--hosts", "1")
	s := fullLab{lab}
	entries := &hostLab{Lab: lab}
	root := func(script string) { t.Helper(); s.Exec(t, host, "sh", "-ec", script).Want(t, 0) }
	breakGlass := func() {
		t.Helper()
		s.Exec(t, "desk", append(slices.Clone(custodiansSSH), "-i", "/root/custodians/c1", "-i", "/root/custodians/c2",
			"breakglass@"+host, "true")...).Want(t, 0)
	}
	alerts := func() string { return s.pim(t, "frank", "alerts", "-o", "json").Out }
	review := func(id string) {
		t.Helper()
		entries.awaitBreakglassSession(t, id, func(e shownBreakglassSession) bool { return e.How == "break-glass" && e.Over != "" })
		session, _, _ := strings.Cut(id, "@")
		wait.Within(t, "an alert about "+id, time.Minute, func() bool { return strings.Contains(alerts(), session) })
		s.pim(t, "frank", "access", "review", id, "--why", "expected").Want(t, 0)
	}

	root(stop + `mount -t tmpfs -o size=16m,mode=755 small /mnt; cp -a /var/lib/pim-ssh/. /mnt; mount --bind /mnt /var/lib/pim-ssh
` + start)
	grant := s.grant(t, "alice", "root@"+host, "20m", "bob", "carol")
	s.awaitSuccess(t, host, "alice", "sudo -n true")
	fill := func() { root("! cat /dev/zero >>/mnt/filler") }
	s.awaitReport(t, host, "the first sudo run", time.Minute, statement.CommandRan, func(statement.Report) bool { return true })
	fill()
	s.ssh(t, "alice", "root@"+host, "true").Want(t, 0)
	breakGlass()
	s.awaitReport(t, host, "the login", time.Minute, statement.SessionOpened, func(r statement.Report) bool {
		return r.Grant == grant && r.Service == "sshd"
	})
	review("e-1@" + host)
	if journal := s.Journal(t, host, "pim-hostd"); !strings.Contains(journal, "cannot write to the state directory") {
		t.Fatalf("the disk was not full:\n%s", journal)
	}
	if got := alerts(); strings.Contains(got, "reports_missing") {
		t.Errorf("a gap where none is:\n%s", got)
	}

	s.Cut(t, host)
	fill()
	s.ExecAs(t, host, "alice", "sudo", "-n", "true").Want(t, 0)
	root(stop + "rm -r /run/pim-ssh/reports-* /mnt/filler\n" + start) // as a reboot does, which would also lose this disk
	s.Heal(t, host)
	s.ssh(t, "alice", "root@"+host, "true").Want(t, 0)
	wait.Within(t, "the gap", time.Minute, func() bool { return strings.Contains(alerts(), "reports_missing") })

	// The acknowledgement of e-1 was lost too, so the host repeats that session.
	const reported = 2
	wait.Within(t, "the first session to be settled", time.Minute, func() bool {
		return len(s.reportsOf(t, host, statement.HostLeft)) == reported &&
			strings.Contains(string(s.Get(t, host, "/var/lib/pim-ssh/host/entries.json")), `"last":1,"open":[]`)
	})

	s.pim(t, "dave", "host", "remove", host, "--why", "it moves", "--yes").Want(t, 0)
	wait.Within(t, "the host to learn of its removal", time.Minute, func() bool {
		return s.Exec(t, host, "test", "-e", "/var/lib/pim-ssh/host/removal.json").Code == 0
	})
	breakGlass()
	s.pim(t, "dave", "host", "token", host, "--label", "tier=db", "--address", host, "--out", "/tmp/db1.token").Want(t, 0)
	s.Put(t, host, "/root/db1.token", 0o600, s.Get(t, "desk", "/tmp/db1.token"))
	root("systemctl restart pim-hostd; pim-hostd enrol /root/db1.token; systemctl restart pim-hostd")
	review("e-2@" + host)
	if got := s.reportsOf(t, host, statement.HostEntered); len(got) != reported+1 {
		t.Errorf("after %d reports and one more session: %+v", reported, got)
	}
}
