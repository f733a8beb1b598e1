//go:build lab && platforms

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// existingAutomation is a shell script that gives a host typical automation: a monitoring account whose sudo rule has
// wildcards, a backup key for postgres, and a CA and an AuthorizedKeysCommand for all accounts.
const existingAutomation = `
useradd -r nagios
echo 'nagios ALL=(root) NOPASSWD: /usr/bin/stat -c %U /dev/*, /usr/bin/echo' >/etc/sudoers.d/nagios
for key in job other ca; do ssh-keygen -q -t ed25519 -N '' -f /home/alice/$key; done; chown alice: /home/alice/*
install -d -o postgres ~postgres/.ssh
{ echo "restrict,command=\"id -un\" $(cat /home/alice/job.pub)"; cat /home/alice/other.pub; } >~postgres/.ssh/authorized_keys
cp /home/alice/ca.pub /etc/ssh/ca.pub
printf 'TrustedUserCAKeys /etc/ssh/ca.pub\nAuthorizedKeysCommand /usr/bin/true %%u\nAuthorizedKeysCommandUser nobody\n' >/etc/ssh/sshd_config.d/50.conf`

// On a host with sudo-rs, today's rules are read without cvtsudoers, and none counts while it skips a line.
func TestSudoRSRulesAreListedAsStandingPrivileges(t *testing.T) {
	parallel(t)
	s := newPool([]string{"db1"}, "--system", "db1=sudo-rs").bareHostLab(t, anyHosts(1))
	s.Renew(t, "db1", "--new")
	const listed, doubted = `"who":"alice","as":["postgres"]`, "the lines that this sudo skips"
	for rules, skips := range map[string]bool{"ALL": false, "ALL, NOTAFTER=20990101000000Z /usr/bin/id": true} {
		s.Put(t, "db1", "/etc/sudoers-rs", 0o440, []byte("alice ALL=(postgres) NOPASSWD: "+rules+"\n"))
		allowed := s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "true").Code == 0
		got := s.root(t, "db1", "pim-hostd standing -o json").Want(t, 0).Out
		if allowed == skips || !strings.Contains(got, listed) || strings.Contains(got, doubted) != skips {
			t.Errorf("%s: sudo allows it: %t\n%s", rules, allowed, got)
		}
	}
}

// A service's wildcard rule and a key with a forced command go on under enforce, give no more than host.yaml says, and
// end when it no longer has them.
func TestExemptSudoRulesAndKeysAllowOnlyWhatHostYAMLSays(t *testing.T) {
	parallel(t)
	s := newPool([]string{"db1"}).bareHostLab(t, anyHosts(1))
	s.Renew(t, "db1", "--new")
	s.enrol(t, "db1", map[string]string{"tier": "db"})
	root := func(line string, words ...string) string {
		t.Helper()
		got := s.Exec(t, "db1", "sh", "-ec", line).Want(t, 0)
		for _, word := range words {
			if !strings.Contains(got.Out+got.Err, word) {
				t.Errorf("%s does not say %q:\n%s%s", line, word, got.Out, got.Err)
			}
		}
		return got.Out
	}
	ssh := func(key, rest string) labtest.Result {
		return s.ExecAs(t, "db1", "alice", "sh", "-c", "ssh -F none -o BatchMode=yes -o StrictHostKeyChecking=no -o LogLevel=ERROR "+
			"-o UserKnownHostsFile=/dev/null -o IdentityAgent=none -i /home/alice/"+key+" "+rest+" </dev/null")
	}
	root(existingAutomation)
	root("pim-hostd standing", "ssh ca: root: ssh-ed25519", "ssh login: root: AuthorizedKeysCommand", "key: postgres:")

	settings := func(keyFields string) {
		s.Put(t, "db1", "/etc/pim-ssh/host.yaml", 0o644, []byte(noBrokerConfig+
			`exempt: [{account: nagios, patterns: ["/usr/bin/stat -c %U /dev/*", "/usr/bin/echo *"]}]`+"\n"+
			`exempt_keys: [{account: postgres, command: 'echo "$(id -un)"; tty', key: "`+
			strings.TrimSpace(root("cat /home/alice/job.pub"))+`"`+keyFields+"}]\n"))
	}
	settings("")
	root("umask 077; pim-hostd enforce", "as postgres, for echo", "/dev/* as root: * also matches spaces")
	s.AwaitSSHD(t, "db1")
	listed := root("pim-hostd standing", "exempt: nagios: (root) NOPASSWD: /usr/bin/stat -c %U /dev/*", "exempt: postgres: ssh-ed25519")
	if strings.Contains(listed, "ssh ca: root") || strings.Contains(listed, "ssh login: root") {
		t.Errorf("only a grant opens root now:\n%s", listed)
	}
	for line, want := range map[string]int{"stat -c %U /dev/null": 0, "echo": 0, "echo a b": 0, "stat -c %U /etc/shadow": 1,
		"stat /dev/null": 1, "-u postgres echo": 1, "id": 1} {
		s.ExecAs(t, "db1", "nagios", "sh", "-c", "sudo -n "+line).Want(t, want)
	}
	const forced = "postgres\nnot a tty"
	if got := ssh("job", "postgres@localhost whoami"); strings.TrimSpace(got.Out) != forced {
		t.Fatalf("the job: %+v", got)
	}
	for key, refused := range map[string][]string{"other": {"postgres@localhost id"},
		"job": {"root@localhost id", "-tt postgres@localhost", "-W localhost:22 postgres@localhost"}} {
		for _, rest := range refused {
			ssh(key, rest).Want(t, 255)
		}
	}

	// Where an administrator's mistake lets sshd take another key, PAM still refuses it.
	root(`printf 'Match User postgres\nAuthorizedKeysFile .ssh/authorized_keys\n' >/etc/ssh/sshd_config.d/00-a.conf; systemctl reload ssh`)
	s.AwaitSSHD(t, "db1")
	ssh("job", "postgres@localhost id").Want(t, 0)
	ssh("other", "postgres@localhost id").Want(t, 255)
	root("rm /etc/ssh/sshd_config.d/00-a.conf; systemctl reload ssh")

	root("cp /home/alice/other.pub /etc/ssh/pim-ssh-exempt/root")
	await := func(what, line string) {
		t.Helper()
		wait.Within(t, what, timeout, func() bool { return s.root(t, "db1", line).Code == 0 })
	}
	await("the agent to remove a planted key", "test ! -e /etc/ssh/pim-ssh-exempt/root")
	settings(", from: 192.0.2.1")
	await("the agent to write the address", "grep -q from= /etc/ssh/pim-ssh-exempt/postgres")
	s.AwaitSSHD(t, "db1")
	if got := ssh("job", "postgres@localhost id").Want(t, 255); !strings.Contains(got.Err, "Permission denied") {
		t.Errorf("from another address: %+v", got)
	}
	root("pim-hostd observe; test ! -e /etc/ssh/pim-ssh-exempt")
}
