//go:build lab && (medium || slow)

package lab

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/packaging/test/wait"
)

// Every sudo run under a grant is moved to the grant's unit before sudoers decides, a listing and a refused command
// too, also where sudoers disables PAM. Only runs that started are reported, from the background too, and nothing of
// the others stays. None may hang: a PAM module in Go did, in 28 of 5 691 runs. In `make soak` there are 2000.
func TestSudoRunsAreMovedIntoGrantUnitAndReported(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	stem := s.addGrantProof(t, host, s.deployment.Dossier("alice", "db-admin", hostName(host), 3600, newKey(t), "bob"))
	s.awaitGrant(t, host, stem)
	flood := 10
	runs := 40
	if soak.On {
		flood = 40
		runs = 2000
	}
	unruly := fmt.Sprintf("for i in $(seq %d); do sudo -n -l >/dev/null; sudo -n -v; sudo -n /usr/bin/id "+
		"2>/dev/null; done; true", flood)
	if got := s.ExecAs(t, host, "alice", "sh", "-c", unruly).Want(t, 0); strings.Contains(got.Out, "uid=") {
		t.Fatalf("a command without a rule ran: %s", got.Out)
	}
	reports := func(what string) int { return strings.Count(s.Journal(t, host, "pim-hostd"), "session "+what) }
	left := func() string { // up to four cgroups stand ready for the next sessions
		return s.root(t, host, "ls /run/pim-ssh/sessions; ls -d /sys/fs/cgroup/system.slice/"+stem.Unit()+
			"/s-* | tail -n +5").Out
	}
	wait.Within(t, "nothing left of runs that did not start", timeout, func() bool { return left() == "" })
	if reports("opened")+reports("closed") != 0 {
		t.Errorf("%d openings and %d closings reported of runs that did not start", reports("opened"),
			reports("closed"))
	}
	s.ExecAs(t, host, "alice", "sudo", "-n", "-b", "-u", "postgres", "sleep", "7972").Want(t, 0)
	wait.Within(t, "the background run reported", timeout, func() bool { return reports("opened") == 1 })
	if in := s.processesMatching(t, host, "sleep 7972$"); reports("closed") != 0 || !strings.Contains(in, stem.Unit()) {
		t.Errorf("closed %d times, lives as %s", reports("closed"), in)
	}
	s.root(t, host, "pkill -f '^sleep 7972$'").Want(t, 0)
	wait.Within(t, "its end reported", timeout, func() bool { return reports("closed") == 1 })
	wait.Within(t, "nothing left of it", timeout, func() bool { return left() == "" })

	for _, scope := range []string{"!/usr/bin/cat", "!ALL", ":alice", ">postgres", "@ALL", ""} {
		s.Put(t, host, "/etc/sudoers.d/aa", 0o440,
			[]byte("Defaults"+scope+" !pam_acct_mgmt, !pam_session, !pam_setcred, pam_service=lax\n"))
		if got := s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "cat",
			"/proc/self/cgroup"); !strings.Contains(got.Out, "/pim-g-") {
			t.Errorf("Defaults%s: outside every grant's unit, exit %d: %s%s", scope, got.Code, got.Out, got.Err)
		}
	}
	s.root(t, host, "visudo -cq && rm /etc/sudoers.d/aa").Want(t, 0)
	again := fmt.Sprintf("n=0; while [ $n -lt %d ]; do timeout 60 sudo -n -u postgres true || { echo run $n: exit "+
		"$?; exit 1; }; n=$((n + 1)); done", runs)
	s.ExecAs(t, host, "alice", "sh", "-c", again).Want(t, 0)
}
