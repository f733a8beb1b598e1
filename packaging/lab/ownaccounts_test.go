//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// ownLab is a lab for tests of personal accounts. The role own opens or creates the personal accounts of alice, erin and
// gwen on db1. The role look only opens gwen's.
type ownLab struct{ fullLab }

const (
	ownRoles = "  own: {hosts: any, own_account: create, sudo: [{as: root, commands: [/usr/bin/id -un]}],\n" +
		"    eligible: [alice, erin, gwen], approvals: none, plain_key: true, longest: 1h}\n" +
		"  look: {hosts: any, own_account: open, eligible: [gwen], approvals: {count: 1, from: [bob]}, longest: 1h}\n"
	// oldKey is a key on desk that the policy does not list.
	oldKey = "/tmp/old-key"
)

func TestGrantAllowsLoginToUsersOwnAccountAndCreatesItIfMissing(t *testing.T) {
	parallel(t)
	ownLab{fullLab{labtest.Up(t, "--hosts", "1")}}.story(t)
}

func (s ownLab) story(t *testing.T) {
	s.root(t, "! grep -F 'Match User *' /etc/ssh/sshd_config.d/00-pim-ssh.conf && "+
		"! ls -d /etc/ssh/pim-ssh-own-keys /etc/pim-ssh-accounts 2>/dev/null | grep .").Want(t, 0)
	s.Exec(t, "desk", "sh", "-c", "ssh-keygen -qN '' -t ed25519 -f "+oldKey+" && chmod 644 "+oldKey).Want(t, 0)
	for _, user := range []string{"alice", "erin", "gwen"} {
		s.pim(t, user, "login", "--setup", "--no-sso").Want(t, 0)
	}
	s.revise(t, "\nroles:\n", "\nroles:\n"+ownRoles)
	s.awaitRoot(t, "grep -qF 'Match User *' /etc/ssh/sshd_config.d/00-pim-ssh.conf && pim-hostd doctor --holes")
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"a grant opens the own account, and other logins stay", s.opens},
		{"a missing account is made, closed between grants, and never somebody else's", s.makes},
		{"own accounts take only listed keys", s.takesListedKeys},
		{"the host's own CA stays", s.leavesTheHostsCA},
		{"without enforcement a made account is expired", s.expires},
	} {
		t.Run(step.name, step.run)
	}
}

func (s ownLab) root(t *testing.T, line string) labtest.Result {
	t.Helper()
	return s.Exec(t, "db1", "sh", "-c", line)
}

func (s ownLab) awaitRoot(t *testing.T, line string) {
	t.Helper()
	wait.Within(t, line, time.Minute, func() bool { return s.root(t, line).Code == 0 })
}

// sshWith logs in to db1 with one key file and its certificate, if there is one. It ignores ssh's configuration and the
// ssh-agent, so pim-ssh is not involved.
func (s ownLab) sshWith(t *testing.T, user, key, account string) labtest.Result {
	t.Helper()
	return s.As(t, user, "ssh", "-F/dev/null", "-oBatchMode=yes", "-oIdentitiesOnly=yes", "-oIdentityAgent=none",
		"-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-i", key, account+"@db1", "true")
}

func (s ownLab) authorize(t *testing.T, account, line string) {
	t.Helper()
	s.Exec(t, "db1", "sh", "-c", "umask 22; mkdir -p ~"+account+"/.ssh; echo \"$0\" >>~"+account+"/.ssh/authorized_keys",
		strings.TrimSpace(line)).Want(t, 0)
}

// awaitLoginUnder waits until a user's plain ssh login to db1 runs inside the given grant's unit.
func (s ownLab) awaitLoginUnder(t *testing.T, user, grant string) {
	t.Helper()
	wait.Within(t, user+" logs in under "+grant, time.Minute, func() bool {
		return strings.Contains(s.ssh(t, user, "db1", "cat /proc/self/cgroup").Out, "/pim-"+grant+".service/")
	})
}

func (s ownLab) wantUsualLogin(t *testing.T, user string) {
	t.Helper()
	if got := s.ssh(t, user, "db1", "cat /proc/self/cgroup").Want(t, 0).Out; strings.Contains(got, "pim-g-") {
		t.Errorf("%s is in a grant's unit:\n%s", user, got)
	}
}

func (s ownLab) opens(t *testing.T) {
	s.wantUsualLogin(t, "alice")
	request := s.ask(t, "alice", "own@db1", "10m")
	s.awaitLoginUnder(t, "alice", grantOf(request))
	if got := s.ssh(t, "alice", "db1", "sudo -n /usr/bin/id -un").Want(t, 0).Out; got != "root\n" {
		t.Errorf("sudo prints %q", got)
	}
	certified := strings.TrimSpace(s.As(t, "alice", "sh", "-c",
		`ssh -G db1 | sed -n 's/^certificatefile \(.*\)-cert.pub$/\1/p'`).Want(t, 0).Out)
	s.sshWith(t, "alice", certified, "alice").Want(t, 0)
	for _, account := range []string{"erin", "deploy", "postgres"} {
		s.sshWith(t, "alice", certified, account).Refused(t)
	}

	// A certificate from the brokers' CA for a key that alice did not name must fail, even if a file in her home lists
	// its principal.
	s.ExecAs(t, "db1", "alice", "sh", "-c", "echo alice >~alice/none").Want(t, 0)
	s.Put(t, "b1", "/tmp/key.pub", 0o644, s.Get(t, "desk", oldKey+".pub"))
	for _, principal := range []string{"alice", "pim-" + grantOf(request)} {
		s.Exec(t, "b1", "sh", "-c", "install -m600 /var/lib/pim-ssh/broker/ca /tmp/ca && ssh-keygen -qs /tmp/ca -I x -V+2m -n "+
			principal+" /tmp/key.pub").Want(t, 0)
		s.Put(t, "desk", oldKey+"-cert.pub", 0o644, s.Get(t, "b1", "/tmp/key-cert.pub"))
		s.sshWith(t, "mallory", oldKey, "alice").Refused(t)
	}
	s.Exec(t, "desk", "rm", oldKey+"-cert.pub").Want(t, 0)

	// sudo under another grant, which does not open her account, must work in this login.
	other := s.grant(t, "alice", "db-admin@db1", "10m", "bob")
	wait.Within(t, "sudo of another grant works in the login", timeout, func() bool {
		return s.ssh(t, "alice", "db1", "sudo -n -u postgres id -un").Out == "postgres\n"
	})
	s.pim(t, "alice", "cancel", other).Ended(t)

	short := s.ask(t, "gwen", "look@db1", "25s")
	s.approve(t, short, "bob")
	s.awaitLoginUnder(t, "gwen", grantOf(short)) // ssh collects the certificate
	s.ssh(t, "gwen", "db1", "setsid nohup sleep 7961 >/dev/null 2>&1 &").Want(t, 0)
	s.awaitRunning(t, "db1", "sleep 7961")
	// With this line, sshd accepts the certificate without asking the agent, so the PAM module must refuse it.
	s.authorize(t, "alice", `cert-authority,principals="pim-`+grantOf(request)+`" `+string(s.Get(t, "db1", "/etc/ssh/pim-ssh-ca.pub")))
	s.Kill(t, "db1")
	s.sshWith(t, "alice", certified, "alice").Refused(t)
	s.root(t, "sed -i /^cert-authority/d ~alice/.ssh/authorized_keys").Want(t, 0)
	s.wantUsualLogin(t, "alice")
	wait.Within(t, "gwen's job ends with her window", time.Minute, func() bool { return len(s.running(t, "db1", "sleep 7961")) == 0 })
	s.Start(t, "db1")
	s.pim(t, "alice", "cancel", grantOf(request)).Ended(t)
}

func (s ownLab) makes(t *testing.T) {
	s.root(t, "userdel --remove erin").Want(t, 0)
	grant := s.grant(t, "erin", "own@db1", "10m")
	s.awaitLoginUnder(t, "erin", grant)
	uid := s.ssh(t, "erin", "db1", "sudo -n /usr/bin/id -un >/dev/null && touch notes && id -u").Want(t, 0).Out
	// The new account must not count as a change left behind.
	s.root(t, "pim-hostd surface | grep -oE '/etc/g?(passwd|shadow|group):erin'").Want(t, 1)
	s.authorize(t, "erin", string(s.Get(t, "desk", oldKey+".pub")))
	s.pim(t, "erin", "cancel", grant).Ended(t)
	s.sshWith(t, "erin", oldKey, "erin").Refused(t)
	s.root(t, "loginctl enable-linger erin; systemctl start user@$(id -u erin).service").Refused(t)
	s.root(t, "journalctl -q | grep -F '(systemd-user:account): refused erin: this account was created by pim-ssh'").Want(t, 0)

	// Delete the account but keep its files, and then have the policy give its name to gwen.
	s.awaitRoot(t, "loginctl disable-linger erin; userdel erin")
	s.revise(t, "erin: {keys", "erin: {account: erin2, keys", "gwen: {keys", "gwen: {account: erin, keys")
	s.grant(t, "gwen", "own@db1", "10m")
	s.awaitRoot(t, "journalctl -qu pim-hostd | grep -F 'the account erin was created on this host for a different user'")
	s.root(t, "id erin").Refused(t)
	s.revise(t, "erin: {account: erin2, keys", "erin: {keys", "gwen: {account: erin, keys", "gwen: {keys")
	grant = s.grant(t, "erin", "own@db1", "10m")
	s.awaitLoginUnder(t, "erin", grant)
	if again := s.ssh(t, "erin", "db1", "cat notes && id -u").Want(t, 0).Out; again != uid {
		t.Errorf("erin has uid %s, and had %s", again, uid)
	}
	s.pim(t, "erin", "cancel", grant).Ended(t)
}

func (s ownLab) takesListedKeys(t *testing.T) {
	for _, account := range []string{"carol", "mallory", "deploy"} {
		s.authorize(t, account, string(s.Get(t, "desk", oldKey+".pub")))
		s.sshWith(t, "carol", oldKey, account).Want(t, 0)
	}
	s.root(t, "echo carol:lab-password | chpasswd && rm ~bob/.ssh/authorized_keys").Want(t, 0)
	su := func() labtest.Result {
		return s.ExecAs(t, "db1", "bob", "sh", "-c", "echo lab-password | su -c true carol")
	}
	su().Want(t, 0)
	leaver := ""
	for line := range strings.Lines(string(s.Get(t, "desk", "/home/dave/policy.yaml"))) {
		if strings.HasPrefix(line, "  mallory:") {
			leaver = line
		}
	}
	s.revise(t, leaver, "", "\nroles:\n", "\nlisted_keys_only: {hosts: any}\nroles:\n")
	wait.Within(t, "bob logs in with his listed key", time.Minute, func() bool { return s.ssh(t, "bob", "db1", "true").Code == 0 })
	s.awaitRoot(t, "pim-hostd doctor --holes")
	if got := s.root(t, "pim-hostd surface | grep -o '\"written\":.*'").Want(t, 0).Out; strings.Contains(got, ":false") {
		t.Errorf("what the revision wrote would be residue: %s", got)
	}

	s.Kill(t, "db1")
	s.Kill(t, "b1")
	s.wantUsualLogin(t, "carol")
	s.wantUsualLogin(t, "alice") // her ssh first tries to reach the brokers for a grant
	s.ssh(t, "mallory", "db1", "true").Refused(t)
	s.sshWith(t, "carol", oldKey, "mallory").Refused(t)
	s.sshWith(t, "carol", oldKey, "carol").Refused(t)
	s.sshWith(t, "carol", oldKey, "deploy").Want(t, 0)
	s.ssh(t, "erin", "db1", "true").Refused(t) // pim-ssh created her account, so it needs a grant
	if got := su().Refused(t); !strings.Contains(got.Err, "this account accepts only ssh logins") {
		t.Errorf("su says %q", got.Err)
	}
	s.Start(t, "b1")
	s.Start(t, "db1")
}

func (s ownLab) leavesTheHostsCA(t *testing.T) {
	const file = "/etc/ssh/sshd_config.d/50-company.conf"
	s.Put(t, "db1", "/etc/ssh/company.pub", 0o644, s.Get(t, "desk", oldKey+".pub"))
	s.Put(t, "db1", file, 0o644, []byte("TrustedUserCAKeys /etc/ssh/company.pub\n"))
	s.awaitRoot(t, "sshd -T -C user=deploy | grep -x 'trustedusercakeys /etc/ssh/company.pub'")
	s.awaitRoot(t, "pim-hostd doctor | grep ^own_accounts_closed")
	s.root(t, "rm "+file).Want(t, 0)
	s.awaitRoot(t, "grep -qF 'Match User *' /etc/ssh/sshd_config.d/00-pim-ssh.conf && pim-hostd doctor --holes --logins")
}

func (s ownLab) expires(t *testing.T) {
	got := s.root(t, "pim-hostd observe").Want(t, 0).Out
	for _, want := range []string{"ssh as carol by publickey SHA256:", "ssh as mallory by publickey SHA256:"} {
		if !strings.Contains(got, want) || strings.Contains(got, "ssh as bob") || strings.Contains(got, "ssh as deploy") {
			t.Errorf("observe must say %q, and nothing of bob and deploy:\n%s", want, got)
		}
	}
	s.AwaitSSHD(t, "db1")
	s.sshWith(t, "carol", oldKey, "carol").Want(t, 0)
	s.sshWith(t, "erin", oldKey, "erin").Refused(t)
	s.root(t, "pim-hostd enforce").Want(t, 0)
	s.awaitLoginUnder(t, "erin", s.grant(t, "erin", "own@db1", "10m"))

	s.root(t, "if command -v authselect; then rpm --erase pim-ssh-host; else dpkg --purge pim-ssh-host; fi").Want(t, 0)
	s.AwaitSSHD(t, "db1")
	s.sshWith(t, "erin", oldKey, "erin").Refused(t)
	s.root(t, `test -f ~erin/notes && grep -F '"person":"erin"' /etc/pim-ssh-accounts/$(id -u erin) && `+
		"! test -e /etc/ssh/pim-ssh-own-keys").Want(t, 0)
}
