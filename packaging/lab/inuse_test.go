//go:build lab && (medium || slow)

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// sh runs a script on a machine as root, and returns its stdout. The test stops if the script fails.
func (s fullLab) sh(t testing.TB, machine, script string) string {
	t.Helper()
	return s.Exec(t, machine, "sh", "-ec", script).Want(t, 0).Out
}

func wantWords(t testing.TB, got string, words ...string) {
	t.Helper()
	for _, want := range words {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

// pasteObserved runs `pim-hostd observe`, and writes the settings that it suggests to host.yaml.
func (s fullLab) pasteObserved(t *testing.T, host string) {
	t.Helper()
	printed := s.sh(t, host, "journalctl --sync; pim-hostd observe")
	t.Log(printed)
	_, lines, _ := strings.Cut(printed, "/etc/pim-ssh):\n")
	lines, _, _ = strings.Cut(lines, "\n\n")
	s.Put(t, host, "/etc/pim-ssh/host.yaml", 0o644, []byte(lines+"\n"))
}

// These are the cases of TestAdminTasksWorkUnderAGrantAsTheyDoWithoutPimSSH that need no further software, and those
// that need other roles.
func TestBasicAdminTasksWorkUnderGrantAsOnStockHost(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	const role = "eligible: [engineers], approvals: none, plain_key: true, longest: 1h}\n"
	s.revise(t, "\nroles:\n", "\nroles:\n"+
		"  one-command: {hosts: {labels: {tier: db}}, sudo: [{as: postgres, commands: [/usr/bin/id]}], "+role+
		"  network: {hosts: any, sudo: [{as: root, commands: [/usr/bin/setsid -f dhclient 7907]}], "+role+
		"  logs: {hosts: any, groups: [adm], "+role)
	t.Run("db1", func(t *testing.T) {
		t.Parallel()
		t.Run("full root", s.fullRootRunsAsAnyone)
		t.Run("daemons", s.daemonsAreNamed)
		t.Run("screen and tmux", s.otherServersAreFound)
		t.Run("no own account", s.missingAccountIsNamed)
	})
	t.Run("web1", func(t *testing.T) {
		t.Parallel()
		t.Run("a login has a new group", s.firstLoginHasItsGroup)
		t.Run("services", s.servicesKeepWhatTheyHave)
		t.Run("no false findings", s.upgradesRaiseNoFinding)
	})
}

// end revokes a grant, waits for its hosts to confirm, and returns the command's stderr.
func (s fullLab) end(t *testing.T, grant string) string {
	t.Helper()
	return s.pim(t, "dave", "revoke", grant, "--why", "the test is done", "--wait", "1m").Want(t, 0).Err
}

// fullRootRunsAsAnyone checks that a grant of full root allows sudo to any account. A shell that was started that way
// must end with that grant, even if a longer grant allows one command as the same account.
func (s fullLab) fullRootRunsAsAnyone(t *testing.T) {
	long := s.grant(t, "alice", "one-command@db1", "1h")
	short := s.grant(t, "alice", "recorded@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	got := s.ssh(t, "alice", "alice@db1", "sudo -u deploy id -un; sudo -g adm id -gn; pim-ssh sudo -u nobody id -un")
	wantWords(t, got.Out+got.Err, "deploy\nadm\nnobody\n")
	s.ssh(t, "erin", "erin@db1", "true").Want(t, 0)

	shell := s.Begin(t, "alice", "ssh", "-t", "alice@db1", "sudo -iu postgres sh -c 'cat /proc/self/cgroup; expr 7000 + 31; sleep 7901'")
	shell.Expect(t, "pim-"+short, timeout)
	s.awaitRunning(t, "db1", "sleep 7901")
	s.end(t, short)
	shell.Wait(t, timeout)
	wait.Within(t, "the recording under the short grant", timeout, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "play", short, "--identity", "recordings.key", "--text").Out, "7031")
	})

	s.grant(t, "alice", "recorded@db1", "15s", "bob")
	shell = s.Begin(t, "alice", "ssh", "-t", "alice@db1", "until sudo -n true; do sleep 0.2; done; sudo -iu postgres sleep 7901")
	s.awaitRunning(t, "db1", "sleep 7901")
	shell.Wait(t, timeout)
	s.awaitSuccess(t, "db1", "alice", "sudo -nu postgres id && ! sudo -niu postgres id && ! sudo -nu postgres -g adm id")
	s.end(t, long)
}

// daemonsAreNamed checks that users are told which background processes stop with a grant, and that a DHCP client
// started with full root survives. A copy of sleep plays the DHCP client, because hosts recognise it by path, owner and
// uid.
func (s fullLab) daemonsAreNamed(t *testing.T) {
	s.sh(t, "db1", "for to in /usr/sbin/dhclient /usr/bin/by-sudo /usr/bin/by-login /usr/bin/by-command; do cp /bin/sleep $to; done")
	const start, named = "/sbin/start-stop-daemon -Sb -p /none -a ", " will be stopped when "
	grant := s.grant(t, "alice", "recorded@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	got := s.ssh(t, "alice", "alice@db1", "sudo sh -c '"+start+"/usr/bin/by-sudo 600; until pidof by-sudo; do :; done'")
	wantWords(t, got.Err, "by-sudo"+named+grant, "systemd-run")
	if got := s.ssh(t, "alice", "alice@db1", "sudo true; sudo -g adm true"); got.Err != "" {
		t.Errorf("a command that leaves nothing says %q", got.Err)
	}
	s.ssh(t, "alice", "root@db1", start+"/usr/bin/by-command 600").Want(t, 0)
	login := s.Begin(t, "alice", "ssh", "root@db1")
	login.Expect(t, "by-command", timeout)
	login.Type(t, start+"/usr/bin/by-login 600")
	login.Expect(t, "pim-ssh: by-login"+named, timeout)
	login.Type(t, start+"/usr/sbin/dhclient 7902")
	s.awaitSuccess(t, "db1", "root", "grep pim-dhcp- /proc/$(pidof dhclient)/cgroup")

	const stopped = "db1: stopped background processes: by-command, by-login, by-sudo\n"
	wantWords(t, s.end(t, grant), stopped)
	wantWords(t, s.pim(t, "alice", "show", grant).Out, stopped)
	s.sh(t, "db1", "grep pim-dhcp- /proc/$(pidof dhclient)/cgroup; ! pidof by-sudo by-login by-command")

	narrow := s.grant(t, "erin", "network@db1", "10m")
	s.awaitSuccess(t, "db1", "erin", "sudo -n setsid -f dhclient 7907"+detached)
	s.awaitRunning(t, "db1", "dhclient 7907")
	wantWords(t, s.end(t, narrow), "stopped background processes: dhclient")
	s.Exec(t, "db1", "pgrep", "-fx", "dhclient 7907").Want(t, 1)

	s.sh(t, "desk", "cd /root/custodians; ssh -i c1 -i c2 breakglass@db1 sudo "+start+"/usr/sbin/dhclient 7903")
	s.awaitSuccess(t, "db1", "root", "grep pim-dhcp- /proc/$(pgrep -fx '/usr/sbin/dhclient 7903')/cgroup")
}

func (s fullLab) otherServersAreFound(t *testing.T) {
	s.sh(t, "db1", "systemd-run -q --uid postgres screen -DmS service sleep 7904")
	erins := s.grant(t, "erin", "db-admin@db1", "10m", "bob")
	first := s.grant(t, "alice", "db-admin@db1", "10m", "bob")
	s.ssh(t, "erin", "postgres@db1", "screen -dmS erins sleep 7905").Want(t, 0)
	s.ssh(t, "alice", "postgres@db1", "screen -dmS first sleep 7906; tmux new -d sleep 600").Want(t, 0)
	second := s.grant(t, "alice", "root@db1", "20m", "bob", "carol")
	for _, job := range []string{"sleep 7904", "sleep 7905", "sleep 7906"} {
		s.awaitRunning(t, "db1", job)
	}
	got := s.ssh(t, "alice", "root@db1", "runuser -u postgres -- sh -ec 'screen -dm sleep 60; screen -S first -X title x; screen -ls'").Want(t, 0)
	wantWords(t, got.Out, ".service", ".first")
	if strings.Contains(got.Out, "erins") {
		t.Errorf("alice sees erin's screen:\n%s", got.Out)
	}
	s.Begin(t, "alice", "ssh", "root@db1").Expect(t, "TMUX_TMPDIR=/run/pim-ssh/sockets/"+first[2:], timeout)
	wantWords(t, s.end(t, first), "another grant, "+erins+", is open in the account postgres")
	s.end(t, second)
	s.end(t, erins)
}

func (s fullLab) missingAccountIsNamed(t *testing.T) {
	s.sh(t, "db1", "userdel -f erin")
	wantWords(t, s.pim(t, "erin", "request", "one-command@db1", "--why", t.Name()).Want(t, 0).Err, "own_account: create or sudo_from")
	var said labtest.Result
	wait.Poll(timeout, func() bool {
		said = s.pim(t, "erin", "explain", "one-command@db1")
		return strings.Contains(said.Out, "db1 reports")
	})
	wantWords(t, said.Out+said.Err, "no such account", "own_account")
}

// firstLoginHasItsGroup checks that the first login has the grant's group even if the agent's lookup of the group is
// slow. The delay must stay well within system.AgentTimeout, after which the agent opens the grant without the group.
func (s fullLab) firstLoginHasItsGroup(t *testing.T) {
	s.sh(t, "web1", `cp /usr/bin/getent /usr/bin/getent.real; cat >/usr/bin/getent.new <<'END'
#!/bin/sh
case "$*" in *group*adm*) sleep 0.8; esac
exec getent.real "$@"
END
chmod +x /usr/bin/getent.new; mv /usr/bin/getent.new /usr/bin/getent`)
	defer s.sh(t, "web1", "mv /usr/bin/getent.real /usr/bin/getent")
	got := s.As(t, "erin", "sh", "-ec", "pim-ssh request logs@web1 --why 'read the logs'; ssh erin@web1 id -Gn").Want(t, 0)
	wantWords(t, got.Out, "erin adm")
	wantWords(t, got.Err, "while you have the group adm end with this grant")
}

// servicesOfWeb1 is a shell script that sets up automated jobs, both in ordinary accounts and in deploy and root, which
// roles cover.
const servicesOfWeb1 = `
useradd -r borg; useradd -r scheduler; useradd -r failover; echo scheduler:pw | chpasswd; groupadd -U mallory lxd
cat >/etc/sudoers.d/jobs <<END
borg ALL=NOPASSWD:SETENV: /usr/bin/printenv
scheduler ALL=(ALL) ALL
failover,alice ALL=NOPASSWD: /usr/bin/id
deploy ALL=NOPASSWD: /usr/bin/grep, PASSWD: /usr/bin/id
END
cd /root; mkdir -p .ssh; ssh-keygen -q -N '' -t rsa -b 2048 -f peer; ssh-keygen -q -N '' -t ed25519 -f dump
{ cat peer.pub; echo "command=\"echo \\\"a dump\\\"\" $(cat dump.pub)"; } >.ssh/authorized_keys
loginctl enable-linger deploy; systemctl start user@1100; systemd-run -q --user -M deploy@ --unit app sleep infinity`

const jobsOfWeb1 = `cd /
A=kept runuser -u borg -- sudo -nE printenv A
echo pw | runuser -u scheduler -- sudo -kS id -un
runuser -u deploy -- sudo -n grep -c '^root:"*' /etc/shadow
for key in peer dump; do ssh -o BatchMode=yes -o StrictHostKeyChecking=no -i /root/$key localhost "echo any # $$"; done`

func (s fullLab) servicesKeepWhatTheyHave(t *testing.T) {
	const results = "kept\nroot\n1\nany\na dump\n"
	s.sh(t, "web1", "pim-hostd observe"+servicesOfWeb1)
	s.AwaitSSHD(t, "web1")
	wantWords(t, s.sh(t, "web1", jobsOfWeb1+"; runuser -u alice -- sudo -n id"), results)
	s.pasteObserved(t, "web1")
	wantWords(t, s.sh(t, "web1", "pim-hostd check-config; pim-hostd enforce"), "gpasswd -d mallory lxd", "/etc/cron.d",
		`# - {account: "failover", keep_sudoers: true}`)
	s.AwaitSSHD(t, "web1")
	wantWords(t, s.sh(t, "web1", jobsOfWeb1), results)
	for _, account := range []string{"alice", "failover", "borg", "deploy", "scheduler"} {
		s.ExecAs(t, "web1", account, "sudo", "-n", "id").Refused(t)
	}

	s.grant(t, "alice", "web-deploy@web1", "10m")
	wantWords(t, s.ssh(t, "alice", "deploy@web1", "sudo -n grep root /etc/shadow").Refused(t).Err, "do not apply under a grant")
	s.ssh(t, "alice", "deploy@web1", "systemctl --user is-active app").Want(t, 0)
	var listed string
	wait.Poll(2*timeout, func() bool {
		listed = s.pim(t, "frank", "audit", "standing", "--json").Out
		return strings.Contains(listed, "exemption_reachable")
	})
	wantWords(t, listed, `"kind":"exempt","subject":"borg","detail":"(root) NOPASSWD: /usr/bin/printenv`, "any command", "exemption_reachable")

	s.sh(t, "web1", "sed -i /exemption_reachable/d /etc/pim-ssh/host.yaml")
	s.ExecAs(t, "web1", "deploy", "sudo", "-n", "grep", "root", "/etc/shadow").Refused(t)
	s.Exec(t, "web1", "ssh", "-o", "BatchMode=yes", "-i", "/root/peer", "localhost", "true").Refused(t)
}

// upgradesRaiseNoFinding checks that the agent's check survives `systemctl daemon-reexec`, as happens in an upgrade. It
// changes /etc to start a check, and re-executes systemd while that runs.
func (s fullLab) upgradesRaiseNoFinding(t *testing.T) {
	log := s.sh(t, "web1", `checks() { pgrep -f '^/usr/sbin/pim-hostd doctor .*--holes' >/dev/null; }
		for i in 1 2; do
			echo >>/etc/sudoers.d/jobs; until checks; do sleep 0.05; done; systemctl daemon-reexec
			while checks; do sleep 0.1; done
		done
		journalctl -u pim-hostd -o cat`)
	if strings.Contains(log, "cannot check") {
		t.Errorf("the host reported a finding:\n%s", log)
	}
}
