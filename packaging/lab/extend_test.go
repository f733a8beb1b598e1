//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// An ssh shell and a sudo run go on past the end of their grant when it was extended, and end with the extension: by
// the agent, with the agent dead, and when it is revoked.
func TestExtensionKeepsSessionsAliveUntilItEnds(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 2)
	for i, row := range []struct {
		sentence string
		run      func(t *testing.T, host string)
	}{
		{"to its end, with everything of ours dead", s.extensionWithDeadAgent},
		{"until it is revoked", s.extensionRevoked},
	} {
		t.Run(row.sentence, func(t *testing.T) {
			t.Parallel()
			row.run(t, s.hosts[i])
		})
	}
}

// runningSessions is a grant under which an ssh shell and a sudo command are running.
type runningSessions struct {
	d     broker.Dossier
	grant broker.Grant
	key   privateKey
	login string // alice's ssh command for postgres@localhost
	sleep string // a pattern that matches both processes
}

// startSessions gives a host a grant of alice's, and starts an ssh shell and a sudo command under it.
func (s *hostLab) startSessions(t *testing.T, host string, d broker.Dossier, key privateKey) runningSessions {
	t.Helper()
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	r := runningSessions{d: d, grant: s.grantOf(t, d), key: key, sleep: "^ *[0-9]+ postgres .* sleep 780[12]$"}
	r.login = "ssh " + strings.Join(s.putKey(t, host, "k", key, s.deployment.Certificate(d, key, nil)), " ") +
		" postgres@localhost"
	s.BeginLab(t, "exec", host, "--as", "alice", "-t", "--", "sh", "-c", r.login+
		` -tt 'exec bash -c "trap \"\" TERM HUP; sleep 7801; true"'`)
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "-u", "postgres", "sh", "-c",
		"trap '' TERM HUP; sleep 7802; true")
	wait.Within(t, "a shell and a sudo run on "+host, timeout, func() bool {
		return strings.Count(s.processesMatching(t, host, r.sleep), "\n") == 1
	})
	return r
}

// extend makes a grant end soon, extends it, and waits until the host's timers are set for the new end. It returns the
// extension.
func (s *hostLab) extend(t *testing.T, host string, of *runningSessions, duration statement.Seconds) (broker.Dossier,
	broker.Grant) {
	t.Helper()
	of.d, of.grant = s.endSoon(t, host, of.d)
	d := s.deployment.Extension(of.d, duration, of.key, nil, "bob")
	grant := s.grantOf(t, d)
	s.addGrantProof(t, host, d)
	s.awaitTimers(t, host, of.grant.Stem, grant.Until)
	return d, grant
}

// wantRunning checks that both sessions are running if both is true, and otherwise that neither is.
func (s *hostLab) wantRunning(t *testing.T, host string, r runningSessions, both bool, when string) {
	t.Helper()
	left := s.processesMatching(t, host, r.sleep)
	if (both && strings.Count(left, "\n") != 1) || (!both && left != "") {
		t.Errorf("%s: %s: want both alive %v:\n%s\n%s", host, when, both, left, s.Journal(t, host, "pim-hostd"))
	}
}

// extensionWithDeadAgent checks that with the agent dead, sessions outlive the original grant and end with the
// extension. The extension is as short as possible, so there is time for only one check during it.
func (s *hostLab) extensionWithDeadAgent(t *testing.T, host string) {
	key := newKey(t)
	r := s.startSessions(t, host, s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob"), key)
	_, second := s.extend(t, host, &r, 20)
	s.killEverything(t, host)
	until(r.grant.Until, 3*time.Second)
	began := time.Now()
	left := s.processesMatching(t, host, r.sleep)
	if strings.Count(left, "\n") != 1 && time.Now().Before(second.Until.Std()) {
		t.Errorf("%s after the old end, and inside the extension, only these live:\n%s", began.Sub(r.grant.Until.Std()),
			left)
	}
	for _, line := range []string{r.login + " id", "sudo -n -u postgres id"} {
		if got := s.ExecAs(t, host, "alice", "sh", "-c", line); got.Code == 0 || strings.Contains(got.Out, "uid=") {
			t.Errorf("%s starts with everything of ours dead: %s", line, got.Out)
		}
	}
	until(second.Until, endsBy)
	s.wantRunning(t, host, r, false, "5 s after the extension")
}

// extensionRevoked checks that commands started after the original grant's end belong to the extension, and that
// revoking the extension ends everything.
func (s *hostLab) extensionRevoked(t *testing.T, host string) {
	key := newKey(t)
	r := s.startSessions(t, host, s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob"), key)
	s.ExecAs(t, host, "alice", "sh", "-c", r.login+" tmux new -d -s restore sleep 7803").Want(t, 0)
	d, second := s.extend(t, host, &r, 600)
	until(r.grant.Until, 3*time.Second)
	s.wantRunning(t, host, r, true, "3 s after the old end")
	s.ExecAs(t, host, "alice", "sh", "-c", r.login+" id").Refused(t) // this uses the old certificate
	if got := s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "cat",
		"/proc/self/cgroup"); !strings.Contains(got.Out, second.Stem.Unit()) {
		t.Errorf("%s: a new sudo is not under the extension: exit %d\n%s%s", host, got.Code, got.Out, got.Err)
	}
	s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "tmux", "has-session", "-t", "restore").Want(t, 0)
	s.revoke(t, host, d)
	s.awaitNoProcess(t, host, r.sleep)
	wait.Within(t, "nothing stands", timeout, func() bool {
		return strings.TrimSpace(s.root(t, host,
			"systemctl list-units --all --no-legend --plain 'pim-g-*'; cd /run/pim-ssh; "+
				"find open sudoers.d sockets -mindepth 1").Out) == ""
	})
	s.agentDiedWhileArming(t, host)
}

func (s *hostLab) agentDiedWhileArming(t *testing.T, host string) {
	key := newKey(t)
	r := s.startSessions(t, host, s.deployment.Dossier("alice", "db-admin", hostName(host), 300, key, "bob"), key)
	d := s.deployment.Extension(r.d, 60, key, nil, "bob")
	s.addGrantProof(t, host, d)
	second := s.grantOf(t, d)
	s.awaitTimers(t, host, r.grant.Stem, second.Until)
	unit := r.grant.Stem.Principal()
	old := fmt.Sprintf("systemctl stop %[1]s-end.timer; systemd-run -q --unit=%[1]s-end --on-calendar='%[2]s UTC' "+
		"--timer-property=AccuracySec=100ms systemctl kill --signal=SIGKILL --kill-whom=all %[1]s.service",
		unit, r.grant.Until.Std().Format(time.DateTime))
	type state struct{ sentence, line string }
	for _, left := range sampleRows(t, []state{
		{"the later one stopped, the first still old", old + "; systemctl stop " + unit + "-last.timer"},
		{"the later one new, the first still old", old},
		{"the later one new, the first stopped", "systemctl stop " + unit + "-end.timer"},
	}, func(state) string { return "" }) {
		s.Kill(t, host)
		s.root(t, host, left.line).Want(t, 0)
		s.Start(t, host)
		s.awaitTimers(t, host, r.grant.Stem, second.Until)
		s.wantRunning(t, host, r, true, left.sentence)
	}
}
