//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// mosh starts its server over ssh, and that recorded command exits at once. The shell runs in the server, unrecorded.
func TestMoshSessionIsEitherKilledOrReportedAsUnrecorded(t *testing.T) {
	labtest.InstallTrees(t)
	parallel(t)
	s := fullLab{labtest.Up(t, "--trixie", "desk", "--trixie", "db1")}
	s.revise(t, "\nroles:\n", moreRoles)
	mosh := func(t *testing.T, user string) *labtest.Session {
		return s.Begin(t, user, "sh", "-c", "stty rows 24 cols 80; TERM=xterm LC_ALL=C.UTF-8 exec mosh --predict=never root@db1")
	}
	isGone := func(t *testing.T) bool { return s.Exec(t, "db1", "pgrep", "-x", "mosh-server").Code == 1 }
	const gap = "a terminal and its processes kept running, unrecorded, after the recording ended: bash, mosh-server"

	t.Run("record: true", func(t *testing.T) {
		id := s.grantRecorded(t, "db1", "10m")
		shell := mosh(t, "alice")
		shell.Expect(t, ":~#", timeout)
		s.awaitPlayed(t, id, 1, gap)
		prints(t, shell, "still")
		s.pim(t, "alice", "cancel", id).Ended(t)
		wait.Within(t, "mosh-server to end with the grant", timeout, func() bool { return isGone(t) })
		s.awaitPlayed(t, id, 1, gap)
	})
	t.Run("record: required", func(t *testing.T) {
		id := s.grant(t, "erin", "strict@db1", "10m", "bob")
		s.awaitSuccess(t, "db1", "root", "journalctl -u pim-hostd | grep 'grant open.*"+id+"'")
		// The host refuses such a login until it has checked itself under the new revision.
		wait.Within(t, "db1 to finish its checks", timeout, func() bool {
			return !strings.Contains(s.pim(t, "dave", "host", "show", "db1", "--json").Want(t, 0).Out, `"checking"`)
		})
		shell := mosh(t, "erin")
		s.awaitPlayed(t, id, 1, gap)
		wait.Within(t, "the agent to end mosh-server", timeout, func() bool { return isGone(t) })
		shell.Wait(t, timeout)
		s.awaitJournal(t, "db1", "pim-hostd", "ending a session: its role requires recording")
	})
}
