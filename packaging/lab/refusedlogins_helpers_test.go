//go:build lab

package lab

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// obstacle is a change to a host that may make logins as postgres fail despite a grant.
type obstacle struct {
	part, sentence string
	setup          string
	finds, says    string // the finding's id, and text in it; empty if logins still work
}

const (
	withPAMAccess = `keep /etc/pam.d/sshd; sed -i 's/^# *\(account.*pam_access\)/\1/' /etc/pam.d/sshd; `
	accessFile    = "/etc/security/access.conf"
	sshdOwn       = "/etc/ssh/sshd_config.d/50-x.conf"
	restartSSHD   = "\nsystemctl reset-failed ssh; systemctl restart ssh"
)

var obstacles = []obstacle{
	{"PAM", "pam_access admits only local logins", withPAMAccess + appended(accessFile,
		`+:postgres:cron tty1 LOCAL\n-:postgres:ALL`), "account_unusable", "pam_access.so"},
	{"PAM", "pam_access admits people's network", withPAMAccess + appended(accessFile,
		`+:ALL:LOCAL 10.77.0.0/24\n-:ALL:ALL`), "", ""},
	{"PAM", "/run/nologin", added("/run/nologin", "down"), "account_unusable", "pam_nologin.so"},
	{"PAM", "pam_succeed_if wants a group", appended("/etc/pam.d/sshd",
		"account required pam_succeed_if.so user ingroup staff"), "account_unusable", "user ingroup staff"},
	{"account", "the account has expired", "keep /etc/shadow; chage -E 1 postgres", "account_unusable", "expired"},
	{"account", "its shell was removed", edited("/etc/passwd", "/^postgres:/s,[^:]*$,/bin/zsh,"),
		"account_unusable", "/bin/zsh is missing"},
	{"account", "DenyUsers in two Match blocks", added(sshdOwn,
		`Match User postgres\nDenyUsers alice\nMatch Address *\nDenyUsers postgres`) + restartSSHD,
		"account_unusable", "DenyUsers postgres"},
	{"account", "AllowGroups", added(sshdOwn, "AllowGroups root") + restartSSHD, "account_unusable", "AllowGroups"},
	{"port", "sshd moved to another port", added(sshdOwn, "Port 2222") + restartSSHD, "sshd_port", ":2222"},
	{"port", "sshd has a second port", added(sshdOwn, `Port 2222\nPort 22`) + restartSSHD, "", ""},
	{"port", "sshd listens on loopback only", added(sshdOwn, "ListenAddress 127.0.0.1") + restartSSHD,
		"sshd_port", "127.0.0.1:22"},
	{"port", "sshd is stopped", "systemctl stop ssh", "sshd_not_listening", "sshd is not listening"},
	{"port", "systemd listens for sshd", "systemctl stop ssh; systemctl start ssh.socket", "", ""},
}

// refusedLogins checks, for a sample of obstacles, that the agent has a finding exactly if a real login from another
// machine fails. sudo must keep working.
func (s *hostLab) refusedLogins(t *testing.T, host string, ssh []string) {
	for _, o := range sampleRows(t, obstacles, func(o obstacle) string { return o.part }) {
		t.Run(o.sentence, func(t *testing.T) {
			h := bypass{setup: o.setup}
			found := parseDoctor(t, s.setUpBypass(t, host, h, "pim-hostd doctor --holes --logins -o json")).Findings
			if (o.finds == "" && len(found) > 0) || (o.finds != "" && !slices.ContainsFunc(found, func(f finding) bool {
				return f.ID == o.finds && strings.Contains(f.What, o.says)
			})) {
				t.Errorf("want %q with %q, found %+v", o.finds, o.says, found)
			}
			login := s.ExecAs(t, "desk", "alice", append(ssh, "postgres@"+host, "true")...)
			if (login.Code == 0) != (o.finds == "") {
				t.Errorf("the login exits with %d: %s", login.Code, login.Err)
			}
			if o.finds != "" {
				s.awaitAgentFinding(t, host, o.finds, true)
			}
			s.awaitSudo(t, host)
			s.removeBypass(t, host, h)
			s.root(t, host, "systemctl stop ssh.socket"+restartSSHD).Want(t, 0)
			if o.finds != "" {
				s.awaitAgentFinding(t, host, o.finds, false)
			}
		})
	}
}

// awaitAgentFinding waits until the agent's own check has the finding id, or no longer has it if want is false.
func (s *hostLab) awaitAgentFinding(t *testing.T, host, id string, want bool) {
	t.Helper()
	wait.Within(t, "the agent's look for "+id, timeout, func() bool {
		return (s.root(t, host, "grep -qw "+id+" /run/pim-ssh/holes.json").Code == 0) == want
	})
}
