//go:build lab && (medium || slow)

package lab

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/test/wait"
)

// A sudo rule from before gives nothing on an enforcing host, with and without a live grant, with the agent alive or
// dead. The grant itself works in the shell that alice opened before it, over plain ssh without forwarding.
func TestPreexistingSudoRulesStopWorkingOnEnforcingHost(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	for file, rule := range map[string]string{"/etc/sudoers.d/aa-standing": "alice ALL=(ALL) NOPASSWD: ALL\n",
		"/etc/sudoers.d/zy-standing": "%alice ALL=(ALL) NOPASSWD: ALL\n"} {
		s.Put(t, host, file, 0o440, []byte(rule))
	}
	s.root(t, host, "visudo -cq").Want(t, 0)
	refused := func(when string, commands ...string) {
		for _, c := range commands {
			if got := s.ExecAs(t, host, "alice", "sh", "-c", c); got.Code != 1 || strings.Contains(got.Out, "uid=") {
				t.Errorf("%s: %s: exit %d\n%s%s", when, c, got.Code, got.Out, got.Err)
			}
		}
	}
	shell := s.Begin(t, "alice", "ssh", "-a", "-tt", "alice@"+host)
	shell.Type(t, "sudo -n -u postgres id; echo first=$?")
	shell.Expect(t, "first=1", timeout)
	if strings.Contains(shell.Output(), "uid=") {
		t.Fatalf("sudo ran without a grant:\n%s", shell.Output())
	}
	refused("without a grant", "sudo -n id", "sudo -n -u postgres id", "sudo -n -i id")

	s.awaitGrant(t, host, s.addGrantProof(t, host,
		s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")))
	shell.Type(t, "sudo -n -u postgres id -un; sudo -n /usr/bin/systemctl restart postgresql; echo second=$?")
	shell.Expect(t, "postgres\r\nsecond=0", timeout)
	refused("beside a live grant", "sudo -n id", "sudo -n systemctl restart ssh", "sudo -n -u mallory id",
		"sudo -n -i id")
	s.Kill(t, host)
	refused("beside a live grant, agent dead", "sudo -n id", "sudo -n -u postgres id", "sudo -n -i id")
	s.Exec(t, host, "sudo", "-n", "id").Want(t, 0) // root is not locked out
}

// deadAgents are ways in which an agent can fail to give a valid answer. enter and leave are shell commands that cause
// and undo each.
var deadAgents = []struct{ name, enter, leave string }{
	{"stopped", "systemctl kill -s STOP pim-hostd", "systemctl kill -s CONT pim-hostd"},
	{"dead", "systemctl mask --runtime --now pim-hostd.socket pim-hostd.service 2>/dev/null; pkill -KILL -x " +
		"pim-hostd; true", ""},
	{"garbage", fakeAgent, ""},
}

// fakeAgent is a shell script that replaces both of the agent's sockets with a listener that answers with garbage.
const fakeAgent = `rm -f /run/pim-ssh/*.sock; systemd-run -q --unit lab-garbage perl -MIO::Socket::UNIX -e '
for my $p ("/run/pim-ssh/pam.sock", "/run/pim-ssh/principals.sock") { if (!fork) { my $l = IO::Socket::UNIX->new(Local => $p, Listen => 5); chmod 0666, $p;
while (my $c = $l->accept) { sysread $c, my $q, 65536; print $c "\x0c\x00\x00\x00PIM2\x01\xff\xff\xff\xff\x00\x00\x00\x00"; close $c } } } sleep 600'
until [ -S /run/pim-ssh/pam.sock ] && [ -S /run/pim-ssh/principals.sock ]; do sleep 0.05; done`

// Dead, stopped, or replaced by a listener that answers garbage, the agent lets nobody in, and accounts that need no
// grant work as before. BenchmarkRefusals measures how long the refusals take.
func TestDeadAgentFailsClosedOnlyForAccountsThatNeedGrant(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	key := newKey(t)
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	login := slices.Concat([]string{"ssh"}, s.putKey(t, "desk", "k-"+host, key, s.deployment.Certificate(d, key, nil)),
		[]string{"postgres@" + host, "id", "-un"})
	s.As(t, "alice", login...).Want(t, 0)
	for _, state := range deadAgents {
		t.Run(state.name, func(t *testing.T) {
			s.root(t, host, state.enter)
			for _, command := range [][]string{login, {"ssh", "alice@" + host, "sudo -n -u postgres id"}} {
				if got := s.As(t, "alice", command...); got.Code == 0 || strings.Contains(got.Out, "postgres") {
					t.Errorf("let in: %v\n%s", command, got.Out)
				}
			}
			s.As(t, "mallory", "ssh", "mallory@"+host, "true").Want(t, 0)
			if state.leave != "" {
				s.root(t, host, state.leave).Want(t, 0)
				s.As(t, "alice", login...).Want(t, 0)
			}
		})
	}
}

// A revocation ends exactly the sessions of that grant, and the same dossier shown again opens nothing. A session that
// belongs to two grants ends with the first of them, also when the agent has restarted since.
func TestRevocationEndsOnlyItsSessions(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	key := newKey(t)
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob")
	stem := s.addGrantProof(t, host, d)
	s.awaitGrant(t, host, stem)
	s.awaitGrant(t, host, s.addGrantProof(t, host, s.deployment.Dossier("erin", "db-admin", hostName(host), 600, newKey(t),
		"carol")))
	login := slices.Concat([]string{"ssh"}, s.putKey(t, "desk", "k-"+host, key, s.deployment.Certificate(d, key, nil)),
		[]string{"postgres@" + host})
	s.BeginLab(t, slices.Concat([]string{"as", "alice", "--"}, login,
		[]string{"trap '' TERM HUP; sleep 7801; true"})...)
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "-u", "postgres", "sleep", "7802")
	s.BeginLab(t, "exec", host, "--as", "erin", "--", "sudo", "-n", "-u", "postgres", "sleep", "7803")
	for _, marker := range []string{"sleep 7801", "postgres .*sleep 7802", "postgres .*sleep 7803"} {
		s.awaitProcess(t, host, marker)
	}
	s.revoke(t, host, d)
	s.awaitNoProcess(t, host, "sleep 780[12]")
	if s.processesMatching(t, host, "postgres .*sleep 7803") == "" {
		t.Error("erin's session ended with alice's grant")
	}
	again := func(when string) {
		s.addGrantProof(t, host, d) // an owned broker shows it again, without the end
		s.As(t, "alice", append(login, "id")...).Refused(t)
		s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "id").Refused(t)
		if s.root(t, host, "systemctl is-active -q "+stem.Unit()).Code == 0 {
			t.Errorf("shown again %s, its unit stands", when)
		}
	}
	again("at once")
	s.root(t, host, "systemctl restart pim-hostd").Want(t, 0)
	again("to another agent")

	first := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")
	other := s.deployment.Dossier("alice", "root", hostName(host), 1200, newKey(t), "bob", "carol")
	s.awaitGrant(t, host, s.addGrantProof(t, host, first))
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "-u", "postgres", "sleep", "7805")
	s.awaitSleep(t, host, "7805")
	s.addGrantProof(t, host, other)
	wait.Within(t, "the other grant", timeout, func() bool { // beside an open grant, sudo does not wait for it
		return strings.Contains(s.Journal(t, host, "pim-hostd"), `grant open" grant=`+string(other.Stem().Grant()))
	})
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "--user=postgres", "sleep", "7804")
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "-u", "postgres", "sleep", "7806")
	s.awaitSleep(t, host, "7804")
	s.awaitSleep(t, host, "7806") // full root allows it too, and lasts longer
	if in := s.ExecAs(t, host, "alice", "sudo", "-n", "cat", "/proc/self/cgroup").Want(t, 0).Out; !strings.Contains(in,
		other.Stem().Unit()) {
		t.Errorf("a run that only the longer grant allows is in:\n%s", in)
	}
	s.root(t, host, "systemctl stop pim-hostd.service pim-hostd.socket").Want(t, 0)
	s.awaitSleep(t, host, "7804")
	s.root(t, host, "systemctl start pim-hostd.socket pim-hostd.service").Want(t, 0)
	s.awaitSleep(t, host, "7804")
	s.revoke(t, host, other) // the session lives in the first grant's unit, but it belongs to the other one too
	s.awaitNoProcess(t, host, " sleep 780[46]$")
	wait.Within(t, "the first grant, which the new agent opens again", timeout, func() bool {
		return s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "id").Code == 0
	})
	s.ExecAs(t, host, "alice", "sudo", "-n", "id").Refused(t)
	s.awaitSleep(t, host, "7805") // only the first grant allowed it when it started
}

// revoke tells a host that a grant was revoked.
func (s *hostLab) revoke(t testing.TB, host string, d broker.Dossier) {
	t.Helper()
	d.Ended = &broker.Ended{How: broker.EndedByRevoke, At: brokertest.Now()}
	s.addGrantProof(t, host, d)
}

// stoppedSudo is a Perl script that pauses alice's sudo after a sudo rule has matched, and resumes it when /tmp/go
// exists. It holds a write lease on /etc/pam.d/sudo (fcntl 1024, F_SETLEASE), which blocks sudo when it opens that file,
// even on a busy machine. The agent reads the file too, so the script waits until /proc/locks shows that sudo is the one
// blocked.
const stoppedSudo = `open my $pam, "+<", "/etc/pam.d/sudo" or die "open: $!"; $SIG{IO} = "IGNORE"; until (fcntl $pam, 1024, 1) { $! == 11 or die "lease: $!"; select undef, undef, undef, 0.01 }
my $sudo = fork // die; if (!$sudo) { open STDOUT, ">", "/tmp/parked"; open STDERR, ">&STDOUT"; exec qw(setpriv --reuid alice --regid alice --init-groups sudo -n /usr/bin/id) }
select undef, undef, undef, 0.01 until qx(cat /proc/locks) =~ /BREAKER +\w+ +$sudo /; kill STOP => $sudo or die "stop: $!"; waitpid $sudo, 2; close $pam; open my $f, ">", "/tmp/stopped";
select undef, undef, undef, 0.02 until -e "/tmp/go"; kill CONT => $sudo; waitpid $sudo, 0; exit $? >> 8`

// alice may be root for a while. She has her sudo wait between its rule and PAM until she has a lesser grant.
func TestThreat_PausedSudoCannotUseRevokedRuleUnderLaterGrant(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	root := s.deployment.Dossier("alice", "root", hostName(host), 600, newKey(t), "bob", "carol")
	s.awaitGrant(t, host, s.addGrantProof(t, host, root))
	waiting := s.BeginLab(t, "exec", host, "--", "perl", "-e", stoppedSudo)
	wait.Within(t, "her sudo stopped", timeout, func() bool {
		return s.root(t, host, "test -e /tmp/stopped").Code == 0
	})
	s.revoke(t, host, root)
	wait.Within(t, "root's rule gone", timeout, func() bool {
		return s.ExecAs(t, host, "alice", "sudo", "-n", "id").Code == 1
	})
	s.awaitGrant(t, host, s.addGrantProof(t, host,
		s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")))
	s.ExecAs(t, host, "alice", "touch", "/tmp/go").Want(t, 0)
	if got := waiting.Wait(t, timeout); got.Code != 1 {
		t.Errorf("exit %d", got.Code)
	}
	if output := s.root(t, host, "cat /tmp/parked").Out; strings.Contains(output, "uid=") ||
		!strings.Contains(output, "run the command again") {
		t.Errorf("it says %q", output)
	}
	s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "id").Want(t, 0)
}
