//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// A change of labels ends only the sessions that the new labels do not allow, and the host stays enrolled and enforcing.
func TestRelabellingHostEndsOnlySessionsNoLongerAllowed(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.grant(t, "alice", "root@db1", "20m", "bob", "carol")
	s.grant(t, "erin", "db-admin@db1", "20m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	kept := s.rootShell(t, "root@db1")
	s.Begin(t, "erin", sshLine("postgres@db1", "sleep 7931; true")...)
	s.awaitRunning(t, "db1", "sleep 7931")

	shown := s.relabel(t, "db1", "tier=web")
	if !strings.Contains(shown, "(erin, db-admin) ends on db1") || strings.Contains(shown, "(alice, root)") {
		t.Errorf("host label printed\n%s", shown)
	}
	wait.Within(t, "erin's session to end", time.Minute, func() bool { return len(s.running(t, "db1", "sleep 7931")) == 0 })
	s.wantNoAccess(t, "erin", "db1", "postgres")
	prints(t, kept, "kept")

	t.Run("the grant-only accounts follow", func(t *testing.T) {
		s.awaitSuccess(t, "db1", "root", "cd /var/lib/pim-ssh/enforcing && test -e deploy && test ! -e postgres")
		s.grant(t, "erin", "web-deploy@db1", "10m")
		wait.Within(t, "a login under the new role", time.Minute, func() bool { return s.ssh(t, "erin", "deploy@db1", "true").Code == 0 })
		prints(t, kept, "still")
	})

	t.Run("a host that is cut off follows when it reconnects", func(t *testing.T) {
		s.Begin(t, "erin", sshLine("deploy@db1", "sleep 7932; true")...)
		s.awaitRunning(t, "db1", "sleep 7932")
		s.Cut(t, "db1")
		s.relabel(t, "db1", "--remove", "tier")
		s.Heal(t, "db1")
		wait.Within(t, "erin's session to end", 2*time.Minute, func() bool { return len(s.running(t, "db1", "sleep 7932")) == 0 })
		prints(t, kept, "again")
	})

	t.Run("a host is renumbered during a grant", s.renumber)
}

// relabel runs `pim-ssh host label` as dave, the only steward, and returns its stderr.
func (s fullLab) relabel(t testing.TB, args ...string) string {
	t.Helper()
	var got labtest.Result
	// retry, because a host that has just booted has not yet reported which policy versions it supports.
	wait.Poll(time.Minute, func() bool {
		got = s.pim(t, "dave", append([]string{"host", "label", "--yes"}, args...)...)
		return got.Code == 0 || !strings.Contains(got.Err, "cannot tell whether")
	})
	return got.Want(t, 0).Err
}
