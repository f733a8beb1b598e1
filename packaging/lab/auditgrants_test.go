//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// What a real sshd and sudo did under a grant stands in one line, for the host that the auditor asks about.
func TestAuditGrantsCommandShowsRealLoginsAndSudoRunsPerHost(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.awaitFirstScan(t, "db1")
	s.awaitFirstScan(t, "web1")
	id := s.grant(t, "alice", "root@db1,web1", "10m", "bob", "carol")
	s.awaitSuccess(t, "web1", "alice", "sudo -n true")
	s.awaitSuccess(t, "db1", "root", "test -e /run/pim-ssh/sudoers.d/"+id) // and no run, which would be counted
	s.As(t, "alice", "ssh", "root@db1", "true").Want(t, 0)
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "/usr/bin/id", "-un").Want(t, 0)
	s.pim(t, "dave", "revoke", id, "--why", "enough").Ended(t)

	ask := func(more ...string) string {
		words := append([]string{"audit", "grants", "--host", "db1", "--role", "root", "--since", "1h"}, more...)
		return strings.Join(strings.Fields(s.pim(t, "frank", words...).Answered(t).Out), " ")
	}
	wait.Within(t, "the line to count the login and the command", time.Minute, func() bool {
		return strings.HasSuffix(ask(), ": enough 1 login, 1 sudo run; ran: /usr/bin/id -un")
	})
	var line string
	wait.Poll(time.Minute, func() bool { // the record is published a moment after the index has it
		line = ask("--no-index")
		return strings.Contains(line, "1 login, 1 sudo run")
	})
	for _, want := range []string{"alice root db1,web1 root,sudo:root", "bob,carol", "revoked by dave at ", "1 login, 1 sudo run"} {
		if !strings.Contains(line, want) {
			t.Errorf("want %q in\n%s", want, line)
		}
	}
	t.Log(s.pim(t, "frank", "audit", "grants", "--since", "1h").Out,
		s.pim(t, "frank", "audit", "list", "--host", "db1", "--person", "alice").Out)
}
