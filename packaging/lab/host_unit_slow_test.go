//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// The next agent sets a removed timer again. A unit whose first timer is gone, and whose agent is dead, still ends by
// the second. An agent that was down at the end first ends what is overdue, and then answers.
func TestRestartedAgentRecreatesDeletedGrantExpiryTimer(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")
	stem := s.addGrantProof(t, host, d)
	s.awaitGrant(t, host, stem)
	s.startSleep(t, host, "7903")
	timer := stem.Principal() + "-end.timer"
	s.root(t, host, "systemctl stop "+timer+"; systemctl restart pim-hostd").Want(t, 0)
	wait.Within(t, "the timer set again", timeout, func() bool {
		return s.root(t, host, "systemctl is-active -q "+timer).Code == 0
	})
	s.awaitSleep(t, host, "7903")
	_, grant := s.endSoon(t, host, d)
	s.root(t, host, "cp -a /run/pim-ssh/sudoers.d/"+stem.SudoersFile()+" /root/rule").Want(t, 0)
	s.Kill(t, host)
	s.root(t, host, "systemctl stop "+timer).Want(t, 0)
	until(grant.Until, endsBy)
	if left := s.processesMatching(t, host, " sleep 7903$"); left != "" {
		t.Errorf("alive 5 s after the end, by the second timer:\n%s", left)
	}
	// Unit and rule are restored by hand, as on a machine restored from a snapshot.
	s.root(t, host, "systemd-run -q --unit "+stem.Unit()+" sleep infinity; cp -a /root/rule /run/pim-ssh/sudoers.d/"+
		stem.SudoersFile()).Want(t, 0)
	s.Start(t, host)
	s.agentRuns(t, host)
	s.root(t, host, "systemctl is-active -q "+stem.Unit()).Refused(t)
	if got := s.root(t, host, "ls /run/pim-ssh/sudoers.d /run/pim-ssh/open").Out; strings.Contains(got, string(stem)) {
		t.Errorf("left: %s", got)
	}
}

// Agents up to 0.3.0 set timers that fire once and need a process. A newer agent replaces them, and ends no session.
func TestTimersOfAnOlderAgentAreReplaced(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")
	grant := s.grantOf(t, d)
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	s.startSleep(t, host, "7901")
	s.Kill(t, host)
	for suffix, at := range map[string]time.Time{"-end": grant.Until.Std(), "-last": grant.Until.Add(2).Std()} {
		s.root(t, host, fmt.Sprintf("systemctl stop %[1]s.timer && systemd-run -q --unit=%[1]s --on-calendar='%[2]s UTC' "+
			"--on-active=500 systemctl kill --signal=SIGKILL %[3]s", grant.Stem.Principal()+suffix, at.Format(time.DateTime),
			grant.Stem.Unit())).Want(t, 0)
	}
	s.Start(t, host)
	s.wantUnit(t, host, grant, "after the upgrade")
}
