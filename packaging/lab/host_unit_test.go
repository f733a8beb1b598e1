//go:build lab && (medium || slow)

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/packaging/test/wait"
)

func (s *hostLab) show(t testing.TB, host, unit string, properties ...string) string {
	t.Helper()
	return s.root(t, host, "systemctl show "+unit+" -p "+strings.Join(properties, ",")).Out
}

// systemd must show a grant's unit and its timer with the right settings, also after daemon-reload, daemon-reexec and a
// restart of the agent. After a reboot nothing runs any more and the window goes on, but not while a drop-in weakens
// the unit: the agent reads both back before anything may start.
func TestGrantUnitAndTimersSurviveSystemdReloadAndAgentRestart(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")
	grant := s.grantOf(t, d)
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	s.startSleep(t, host, "7901")
	if second := s.root(t, host, "pim-hostd run"); second.Code != 1 ||
		!strings.Contains(second.Err, "another pim-hostd is already running") {
		t.Errorf("a second agent: exit %d: %s", second.Code, second.Err)
	}
	// Neither systemd nor a new agent may move the stopwatch, or make the timer anew.
	armed := func() string {
		return s.show(t, host, grant.Stem.Principal()+"-end.timer", "NextElapseUSecMonotonic", "InvocationID")
	}
	first := armed()
	for _, c := range []struct{ when, line string }{
		{"opened", "true"},
		{"after daemon-reload", "systemctl daemon-reload"},
		{"after daemon-reexec", "systemctl daemon-reexec"},
		{"after a restart of the agent", "systemctl restart pim-hostd"},
		{"after kill -9 of the agent", killAgent},
	} {
		s.root(t, host, c.line).Want(t, 0)
		s.agentRuns(t, host)
		s.wantUnit(t, host, grant, c.when)
	}
	wait.Within(t, "sudo by the agent that came after the killed one", timeout, func() bool {
		return s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "id").Code == 0
	})
	if last := armed(); last != first {
		t.Errorf("the timer had\n%sand has\n%s", first, last)
	}

	s.Put(t, host, "/etc/systemd/system/service.d/weak.conf", 0o644, []byte("[Service]\nKillMode=process\n"))
	s.KillMachine(t, host)
	s.Start(t, host)
	wait.Within(t, "the reason in the journal", timeout, func() bool {
		return strings.Contains(s.Journal(t, host, "pim-hostd"), "check for a drop-in")
	})
	s.root(t, host, "test -e /run/pim-ssh/sudoers.d/"+grant.Stem.SudoersFile()).Refused(t)
	s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "id").Refused(t)
	if left := s.processesMatching(t, host, " sleep 7901$"); left != "" {
		t.Errorf("alive after a reboot:\n%s", left)
	}
	s.root(t, host, "rm /etc/systemd/system/service.d/weak.conf && systemctl daemon-reload").Want(t, 0)
	s.awaitGrant(t, host, grant.Stem)
	s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "id").Want(t, 0)
}

// wantUnit checks the systemd units and the timer of a grant, and that `sleep 7901` runs in a session's cgroup inside
// the grant's unit.
func (s *hostLab) wantUnit(t *testing.T, host string, grant broker.Grant, when string) {
	t.Helper()
	thirdOfTasks := s.root(t, host, `n=$(cat /proc/sys/kernel/pid_max /proc/sys/kernel/threads-max /sys/fs/cgroup/pids.max |
		grep -vx max | sort -n | head -n 1); echo TasksMax=$((n / 3))`).Out
	for unit, c := range map[string]struct{ properties, want []string }{
		grant.Stem.Unit(): {[]string{"ActiveState", "Delegate", "KillMode", "TimeoutStopUSec", "SendSIGKILL",
			"OOMPolicy", "KillSignal", "TasksMax"},
			[]string{"ActiveState=active\n", "Delegate=yes\n", "KillMode=control-group\n", "TimeoutStopUSec=1s\n",
				"SendSIGKILL=yes\n", "OOMPolicy=continue\n", "KillSignal=9\n", thirdOfTasks}},
		grant.Stem.Principal() + "-last.service": {[]string{"Conflicts", "Restart", "StartLimitIntervalUSec"},
			[]string{grant.Stem.Unit(), "Restart=on-failure\n", "StartLimitIntervalUSec=0\n"}},
		grant.Stem.Principal() + "-end.timer": {[]string{"ActiveState", "AccuracyUSec", "TimersCalendar",
			"TimersMonotonic", "NextElapseUSecRealtime"},
			[]string{"ActiveState=active", "AccuracyUSec=100ms", "OnCalendar=" +
				grant.Until.Std().Format(time.DateTime) + " UTC", "OnStartupUSec="}},
		grant.Stem.Principal() + "-end.service": {[]string{"ExecStart", "ExecStartEx"},
			[]string{"kill --signal=SIGKILL " + grant.Stem.Unit(), "stop " + grant.Stem.Unit(),
				"/run/pim-ssh/sudoers.d/" + grant.Stem.SudoersFile()}},
	} {
		wait.Within(t, fmt.Sprintf("%s: %s with %q", when, unit, c.want), timeout, func() bool {
			output := s.show(t, host, unit, c.properties...)
			return !slices.ContainsFunc(c.want, func(want string) bool { return !strings.Contains(output, want) })
		})
	}
	if line := s.processesMatching(t, host, "postgres .* sleep 7901$"); !strings.Contains(line, grant.Stem.Unit()+
		"/s-") {
		t.Errorf("%s: outside its session's cgroup: %q", when, line)
	}
}
