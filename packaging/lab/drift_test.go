//go:build lab && slow

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/packaging/test/wait"
)

// grantsThatWork says which of three grants work on a host: alice's login, alice's sudo, and erin's sudo under
// db-closed, a role that is withheld while the host has any finding.
type grantsThatWork struct{ Login, Sudo, Closed bool }

// On an enforcing host a finding raises an alarm, is named in the journal, and ends nothing. Only that part of grants
// is withheld which would give more than they say, and everything of roles with `on_finding: withhold`, whose runs end.
// When the finding is gone, the same grants work again. There is a row for each kind: a file of sshd, of sudo and of
// PAM, a process without any watched file, and a sudo older than the minimum.
func TestThreat_UnsafeChangeToHostConfigBlocksOnlyTheAccessThatItWouldWiden(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	s.Put(t, host, "/etc/pim-ssh/host.yaml", 0o644,
		[]byte(noBrokerConfig+"exempt:\n  - {account: backup, as: root, commands: [\"/usr/bin/sleep 7900\"]}\n"))
	s.addClosedRole(t, host)
	key := newKey(t)
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 3600, key, "bob")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	s.awaitGrant(t, host, s.addGrantProof(t, host,
		s.deployment.Dossier("erin", "db-closed", hostName(host), 3600, newKey(t), "bob")))
	login := slices.Concat([]string{"ssh"}, s.putKey(t, host, "k", key, s.deployment.Certificate(d, key, nil)),
		[]string{"postgres@localhost"})
	// Without a restart of the agent or another enforce.
	wait.Within(t, "a new exemption to count", timeout, func() bool {
		return s.root(t, host, "grep -q backup /etc/sudoers.d/zz-pim-ssh").Code == 0
	})
	s.BeginLab(t, "exec", host, "--as", "backup", "--", "sudo", "-n", "sleep", "7900")
	s.awaitProcess(t, host, "root .* sleep 7900$")
	s.BeginLab(t, slices.Concat([]string{"exec", host, "--as", "alice", "--"}, login,
		[]string{"trap '' TERM HUP; sleep 7901; true"})...)
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "-u", "postgres", "sleep", "7902")
	s.awaitProcesses(t, host, map[string]string{"a login": "postgres .*sleep 7901",
		"a sudo run": "postgres .*sleep 7902"})
	bypasses := readBypasses(t)
	for name, want := range map[string]grantsThatWork{
		"sshd-a-match-for-a-network":   {Login: true, Sudo: true},
		"sshd-a-second-one-of-no-unit": {Login: true, Sudo: true},
		"sudo-a-rule-of-no-grant":      {Login: true},
		"pam-sshd-ends-before-us":      {Sudo: true},
		"pam-sudo-without-session":     {Login: true},
	} {
		t.Run(name, func(t *testing.T) { s.causeFinding(t, host, bypasses[name], login, want) })
	}
	t.Run("sshd-our-ca-for-everybody",
		func(t *testing.T) { s.caForEverybody(t, host, bypasses["sshd-our-ca-for-everybody"], d, key) })
	t.Run("sudo-below-the-floor", func(t *testing.T) { s.oldSudo(t, host, bypasses["sudo-below-the-floor"]) })
	for who, pattern := range map[string]string{"the exempt": "root .* sleep 7900$", "a login": "postgres .*sleep 7901",
		"a sudo run": "postgres .*sleep 7902"} {
		if s.processesMatching(t, host, pattern) == "" {
			t.Errorf("%s ended", who)
		}
	}
}

// addClosedRole gives a host a policy with the role db-closed. It is like db-admin, but is withheld while the host has
// any finding.
func (s *hostLab) addClosedRole(t testing.TB, host string) {
	t.Helper()
	doc := s.deployment.NextPolicy(func(doc *policy.Document) {
		closed := doc.Roles["db-admin"]
		closed.OnFinding = policy.OnFindingWithhold
		doc.Roles["db-closed"] = closed
	})
	doc.V = doc.MinVersion()
	proof := s.deployment.SignPolicy(doc, "dave", "frank")
	s.deployment.AdoptPolicy(proof)
	s.writeAgentDir(t, host, proof, "policy", fmt.Sprintf("%08d.json", doc.Revision))
	s.root(t, host, "systemctl reload pim-hostd").Want(t, 0)
}

func (s *hostLab) causeFinding(t *testing.T, host string, h bypass, login []string, want grantsThatWork) {
	now := func() grantsThatWork {
		sudo := func(user string) bool {
			return s.ExecAs(t, host, user, "sudo", "-n", "-u", "postgres", "id").Code == 0
		}
		return grantsThatWork{s.ExecAs(t, host, "alice", append(slices.Clone(login), "id")...).Code == 0, sudo("alice"),
			sudo("erin")}
	}
	var got grantsThatWork
	starts := func(want grantsThatWork) bool {
		return wait.Poll(timeout, func() bool { got = now(); return got == want })
	}
	if !starts(grantsThatWork{true, true, true}) {
		t.Fatalf("before the finding: %+v", got)
	}
	s.BeginLab(t, "exec", host, "--as", "erin", "--", "sudo", "-n", "-u", "postgres", "sleep", "7904")
	s.awaitProcess(t, host, "postgres .*sleep 7904")
	s.setUpBypass(t, host, h, "").Want(t, 0)
	s.awaitNoProcess(t, host, "postgres .*sleep 7904")
	if !starts(want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if output := s.root(t, host, "journalctl -q -o cat -p err -u pim-hostd").Out; !strings.Contains(output,
		"GRANTS CAN BE BYPASSED") || !strings.Contains(output, h.finds) {
		t.Errorf("no alarm:\n%s", output)
	}
	s.removeBypass(t, host, h)
	if !starts(grantsThatWork{true, true, true}) {
		t.Errorf("without the finding again: %+v", got)
	}
}

// caForEverybody tests this attack: sshd was configured to trust our CA for every account, and compromised brokers sign
// a certificate for an account that no role covers. sshd does not consult the agent for such an account, so the agent
// must remove our keys from the CA file, and restore them once the configuration is fixed.
func (s *hostLab) caForEverybody(t *testing.T, host string, h bypass, d broker.Dossier, key privateKey) {
	forged := s.deployment.Certificate(d, key, func(c *ssh.Certificate) { c.ValidPrincipals = []string{"bob"} })
	enters := func() bool {
		return s.ExecAs(t, host, "alice", slices.Concat([]string{"ssh"}, s.putKey(t, host, "forged", key, forged),
			[]string{"bob@localhost", "true"})...).Code == 0
	}
	s.setUpBypass(t, host, h, "systemctl reload ssh").Want(t, 0)
	wait.Within(t, "our keys to be gone", timeout,
		func() bool { return s.root(t, host, "! grep -q ^ssh- /etc/ssh/pim-ssh-ca.pub").Code == 0 })
	s.awaitEnforce(t, host)
	if enters() {
		t.Error("a certificate of owned brokers opens bob's account")
	}
	s.awaitSudo(t, host)
	s.removeBypass(t, host, h)
	s.root(t, host, "systemctl reload ssh").Want(t, 0)
	wait.Within(t, "our keys to be back", timeout,
		func() bool { return s.root(t, host, "grep -q ^ssh- /etc/ssh/pim-ssh-ca.pub").Code == 0 })
}

// oldSudo checks that if sudo is too old for our rules, it is refused under a grant with an explanation, and that it
// works again once the old version is gone.
func (s *hostLab) oldSudo(t *testing.T, host string, h bypass) {
	h.setup = strings.ReplaceAll(h.setup, "freeze;", "")
	s.setUpBypass(t, host, h, "").Want(t, 0)
	var output string
	wait.Within(t, "sudo to be refused", timeout, func() bool {
		got := s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "true")
		output = got.Err
		return got.Code != 0
	})
	if !strings.Contains(output, "this version of sudo does not support the rules that pim-ssh requires") {
		t.Errorf("it does not say why:\n%s", output)
	}
	s.removeBypass(t, host, h)
	s.awaitSudo(t, host)
}

// Changed files of ours are restored and logged, and nothing ends because of it: a new version of the program may write
// other files than the last. An enforce that hangs is ended by systemd, delays no grant, and the agent starts another,
// also when somebody stopped it.
func TestAgentRestoresModifiedEnforcementFiles(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	s.awaitGrant(t, host, s.addGrantProof(t, host,
		s.deployment.Dossier("alice", "db-admin", hostName(host), 3600, newKey(t), "bob")))
	s.startSleep(t, host, "7903")
	etc := func() string { // except cron.deny, where the name returns on another line
		return strings.Join(slices.DeleteFunc(s.etc(t, host), func(line string) bool {
			return strings.HasSuffix(line, "/cron.deny")
		}), "\n")
	}
	before := etc()
	s.setUpBypass(t, host, readBypasses(t)["user-manager-runs"], `pgrep -u $A -x systemd && rm /etc/sudoers.d/zz-pim-ssh && echo >/etc/ssh/sshd_config.d/00-pim-ssh.conf &&
		rm /var/lib/pim-ssh/enforcing/postgres && sed -i /postgres/d /etc/cron.deny && systemctl unmask -q user@$(id -u postgres).service &&
		systemctl kill -s CONT pim-hostd.service`).Want(t, 0)
	var diff string
	if !wait.Poll(timeout, func() bool {
		diff = cmp.Diff(before, etc())
		return s.root(t, host,
			"test -e /var/lib/pim-ssh/enforcing/postgres && grep -qx postgres /etc/cron.deny && ! pgrep -u deploy -x "+
				"systemd").Code == 0 && diff == ""
	}) {
		t.Fatalf("not all of it is repaired:\n%s\n%s", diff,
			s.root(t, host,
				"ls /var/lib/pim-ssh/enforcing; pgrep -a -x systemd; systemctl status pim-hostd-enforce").Out)
	}
	s.awaitSleep(t, host, "7903")
	if output := s.root(t, host, "journalctl -q -o cat -p err -u pim-hostd").Out; !strings.Contains(output,
		"GRANTS CAN BE BYPASSED: restoring the configuration") {
		t.Errorf("it is not logged:\n%s", output)
	}
	t.Run("an enforce that is stuck", func(t *testing.T) { s.stuckEnforce(t, host) })
	t.Run("sshd is reloaded only for its own files", func(t *testing.T) { s.reloadsOfSSHD(t, host) })
}

func (s *hostLab) stuckEnforce(t *testing.T, host string) {
	s.awaitEnforce(t, host)
	s.root(t, host, "systemd-run -q --unit=holder flock /run/pim-ssh/enforce.lock sleep infinity").Want(t, 0)
	wait.Within(t, "the lock held", timeout, func() bool {
		return s.root(t, host, "flock -n /run/pim-ssh/enforce.lock true").Code != 0
	})
	s.root(t, host, "rm /var/lib/pim-ssh/host/in-step && systemctl restart pim-hostd").Want(t, 0)
	wait.Within(t, "enforce started by the agent", timeout, func() bool {
		return s.root(t, host, "grep -q . /sys/fs/cgroup/system.slice/pim-hostd-enforce.service/cgroup.procs").Code == 0
	})
	if got := s.show(t, host, "pim-hostd-enforce", "TimeoutStartUSec", "TimeoutStopUSec"); !strings.Contains(got,
		"TimeoutStartUSec=3min\n") || !strings.Contains(got, "TimeoutStopUSec=1s\n") {
		t.Errorf("it has no end:\n%s", got)
	}
	s.awaitGrant(t, host, s.addGrantProof(t, host, s.deployment.Dossier("erin", "db-admin", hostName(host), 600, newKey(t),
		"bob")))
	// Stop the unit, as systemd would after the timeout.
	s.root(t, host, "systemctl stop pim-hostd-enforce && systemctl stop holder").Want(t, 0)
	wait.Within(t, "the failure in the journal", timeout, func() bool {
		return strings.Contains(s.Journal(t, host, "pim-hostd"), "cannot apply the current policy to this host's configuration; trying again")
	})
	wait.Within(t, "another one, which gets there", timeout, func() bool {
		return s.root(t, host, "test -e /var/lib/pim-ssh/host/in-step").Code == 0
	})
}

// reloadsOfSSHD checks which runs of enforce reload sshd. That matters because sshd refuses connections during a reload.
func (s *hostLab) reloadsOfSSHD(t *testing.T, host string) {
	const applied = "/var/lib/pim-ssh/host/in-step" // if this file is missing, the agent runs enforce as soon as it starts
	for change, want := range map[string]bool{
		"rm /etc/sudoers.d/zz-pim-ssh":              false,
		"rm /etc/ssh/pim-ssh-ca.pub":                true,
		"rm /etc/ssh/sshd_config.d/00-pim-ssh.conf": true,
		"touch /run/pim-ssh/sshd-reload-pending":    true,
		"pim-hostd enforce":                         true,
	} {
		s.root(t, host, "systemctl stop pim-hostd.socket pim-hostd.service").Want(t, 0)
		s.awaitEnforce(t, host)
		before := s.show(t, host, "ssh", "ExecReload") // this includes the pids of the last reload
		s.root(t, host, change+" && rm "+applied+" && systemctl reset-failed && "+
			"systemctl start pim-hostd.socket pim-hostd.service").Want(t, 0)
		wait.Within(t, "the repair", timeout, func() bool { return s.root(t, host, "test -e "+applied).Code == 0 })
		if got := s.show(t, host, "ssh", "ExecReload") != before; got != want {
			t.Errorf("%s: sshd is reloaded: %v, want %v", change, got, want)
		}
	}
}

// awaitEnforce waits until the agent's own run of enforce has finished, and sshd answers.
func (s *hostLab) awaitEnforce(t *testing.T, host string) {
	t.Helper()
	wait.Within(t, "the agent's enforce to end", timeout, func() bool {
		return s.root(t, host, "systemctl is-active pim-hostd-enforce").Out == "inactive\n"
	})
	s.AwaitSSHD(t, host)
}
