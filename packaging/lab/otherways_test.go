//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// otherWay is a way to gain privilege that bypasses our checks. It must work in observe mode, or the row proves nothing,
// and fail in enforce mode. testdata/holes has the bypasses that enforce cannot close, and refuses to run with.
type otherWay struct {
	kind     string // what blocks it: sshd, PAM, or PAM when sudo calls it
	sentence string
	setup    string // a shell command, run as root, that sets it up
	try      string // a shell command, run as alice, that prints "uid=" if the bypass works
}

const (
	byKey      = "ssh $O -i /home/alice/door postgres@localhost id"
	byPassword = `printf '#!/bin/sh\necho pw\n' >/tmp/askpass && chmod 755 /tmp/askpass; SSH_ASKPASS=/tmp/askpass SSH_ASKPASS_REQUIRE=force ssh $P postgres@localhost id`
	keyOfAlice = "install -d -m 700 -o postgres ~postgres/.ssh && install -m 600 -o postgres /home/alice/door.pub " +
		"~postgres/.ssh/authorized_keys"
	aRule       = "echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/aa && chmod 440 /etc/sudoers.d/aa"
	ownKeysFile = "AuthorizedKeysFile .ssh/authorized_keys"
)

var otherWays = []otherWay{
	{kind: "sshd", sentence: "a key in authorized_keys", setup: keyOfAlice, try: byKey},
	{kind: "sshd", sentence: "a password, by ssh", setup: "echo postgres:pw | chpasswd", try: byPassword},
	{kind: "PAM", sentence: "a password, by su", setup: "echo postgres:pw | chpasswd",
		try: "echo pw | su postgres -c id"},
	{kind: "sshd", sentence: "hostbased",
		try: "ssh $O -o PreferredAuthentications=hostbased -o HostbasedAuthentication=yes postgres@localhost id",
		setup: `echo localhost alice >/etc/ssh/shosts.equiv; sed 's/^/localhost /' /etc/ssh/ssh_host_ed25519_key.pub >/etc/ssh/ssh_known_hosts; echo EnableSSHKeysign yes >>/etc/ssh/ssh_config
			printf 'HostbasedAuthentication yes\nHostbasedUsesNameFromPacketOnly yes\n' >/etc/ssh/sshd_config.d/50-hosts.conf`},
	{kind: "sshd", sentence: "a later Match", setup: keyOfAlice + "; printf 'Match User postgres\n" + ownKeysFile +
		"\n' >/etc/ssh/sshd_config.d/zz.conf", try: byKey},
	{kind: "sshd", sentence: "a line above Include", setup: keyOfAlice + "; sed -i '1i " + ownKeysFile +
		"' /etc/ssh/sshd_config", try: byKey},
	{kind: "sshd", sentence: "an option of the one sshd", setup: onlyWith(strings.ReplaceAll(ownKeysFile, " ", "=")) +
		"; " + keyOfAlice, try: byKey},
	{kind: "sudo", sentence: "an alias of a name that was ours", setup: aRule +
		"; echo 'User_Alias PIM_EXEMPT = alice' >>/etc/sudoers.d/aa", try: "sudo -n id"},
	{kind: "sudo", sentence: "sudo without PAM for a command", setup: aRule +
		"; echo 'Defaults!/usr/bin/id !pam_acct_mgmt, !pam_session' >>/etc/sudoers.d/aa", try: "sudo -n id"},
	{kind: "sudo", sentence: "another PAM service for sudo -A", setup: aRule +
		"; echo 'Defaults pam_askpass_service=lax' >>/etc/sudoers.d/aa; printf 'account required " +
		"pam_permit.so\nsession required pam_permit.so\n' >/etc/pam.d/lax", try: "sudo -nA id"},
}

// onlyWith returns a shell command that replaces the running sshd with one whose command-line option overrides
// sshd_config.
func onlyWith(option string) string {
	return "systemctl stop ssh; mkdir -p /run/sshd; systemd-run -q --collect --unit=other-two /usr/sbin/sshd -D -o " +
		option
}

// TestEnforceBlocksPrivilegeBypassesThatWorkInObserveMode plants each way on a host that observes, where it works, and
// on one that enforces, where it does not. All of them together do not work there either, nor after another enforce.
func TestEnforceBlocksPrivilegeBypassesThatWorkInObserveMode(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 2)
	observing := s.hosts[0]
	enforcing := s.hosts[1]
	s.root(t, observing, "pim-hostd observe").Want(t, 0)
	for _, host := range s.hosts {
		s.root(t, host,
			"ssh-keygen -q -t ed25519 -N '' -f /home/alice/door && chown alice: /home/alice/door*; tar -C / -cf "+
				"/root/before etc").Want(t, 0)
	}
	for _, d := range sampleRows(t, otherWays, func(d otherWay) string { return d.kind }) {
		t.Run(d.sentence, func(t *testing.T) {
			s.setUpWay(t, observing, d)
			wait.Within(t, "it to work on a host that observes", timeout, func() bool {
				return s.wayWorks(t, observing, d)
			})
			s.setUpWay(t, enforcing, d)
			if s.wayWorks(t, enforcing, d) {
				t.Error("it works without a grant")
			}
		})
	}
	for _, d := range otherWays {
		if !strings.Contains(d.setup, "other-two") {
			s.root(t, enforcing, "("+d.setup+")").Want(t, 0)
		}
	}
	s.root(t, enforcing, "pim-hostd enforce").Want(t, 0)
	s.AwaitSSHD(t, enforcing)
	for _, d := range otherWays {
		if s.wayWorks(t, enforcing, d) {
			t.Errorf("%s: it works after another enforce", d.sentence)
		}
	}
}

// setUpWay restores a host's ssh, PAM and sudo configuration, and then sets up one bypass.
func (s *hostLab) setUpWay(t *testing.T, host string, d otherWay) {
	t.Helper()
	s.root(t, host, noOtherUnit+`rm -rf /etc/ssh /etc/pam.d /etc/sudoers.d ~postgres/.ssh; tar -C / -xpf /root/before && systemctl start ssh
		(`+d.setup+`); systemctl try-reload-or-restart ssh`).Want(t, 0)
	s.AwaitSSHD(t, host)
}

func (s *hostLab) wayWorks(t *testing.T, host string, d otherWay) bool {
	t.Helper()
	const options = "-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR -o " +
		"ConnectTimeout=60 -o IdentityAgent=none"
	got := s.ExecAs(t, host, "alice", "sh", "-c", "P='"+options+
		" -o PreferredAuthentications=password,keyboard-interactive'; O='-o BatchMode=yes "+options+"'; "+d.try)
	return strings.Contains(got.Out, "uid=")
}
