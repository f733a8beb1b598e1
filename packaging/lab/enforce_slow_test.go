//go:build lab && slow

package lab

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestSwitchingToObserveModeUndoesEnforce runs both on a host that has just been enrolled.
func TestSwitchingToObserveModeUndoesEnforce(t *testing.T) {
	parallel(t)
	s := newBareHostLab(t, anyHosts(1))
	host := s.hosts[0]
	s.Renew(t, host, "--new")
	s.enrol(t, host, map[string]string{"tier": "db"})
	t.Run("observe gives back what enforce took", func(t *testing.T) { s.observeRestores(t, host) })
	t.Run("lost output is an error", func(t *testing.T) { s.root(t, host, "pim-hostd version >/dev/full").Want(t, 1) })
	t.Run("doctor names what enforce would refuse", func(t *testing.T) { s.doctorTriesEnforce(t, host) })
	t.Run("user managers from before", func(t *testing.T) { s.earlierUserManagers(t, host) })
	t.Run("a revision stops no service", func(t *testing.T) { s.revisionKeepsServices(t, host) })
}

// observeRestores checks that observe restores every file in /etc, and that a second enforce changes nothing. It also
// checks that enforce refuses unless the agent is running and enabled, because everybody but root would be locked out.
func (s *hostLab) observeRestores(t *testing.T, host string) {
	s.Put(t, host, "/etc/at.deny", 0o644, []byte("guest\nftp\n"))
	s.root(t, host, "pim-hostd observe").Want(t, 0)
	observing := s.etc(t, host)
	for sentence, line := range map[string]string{"stopped": "systemctl stop pim-hostd.socket pim-hostd.service",
		"not enabled": "systemctl disable -q pim-hostd.service"} {
		s.root(t, host, line).Want(t, 0)
		if got := s.root(t, host, "pim-hostd enforce").Want(t, 1); !strings.Contains(got.Err,
			"try: systemctl enable --now pim-hostd.socket pim-hostd.service") {
			t.Errorf("%s: no next step:\n%s", sentence, got.Err)
		}
		s.root(t, host, "systemctl enable -q --now pim-hostd.service").Want(t, 0)
	}
	if diff := cmp.Diff(observing, s.etc(t, host)); diff != "" {
		t.Errorf("a refused enforce changed /etc:\n%s", diff)
	}
	s.root(t, host, "pim-hostd enforce").Want(t, 0)
	enforcing := s.etc(t, host)
	if cmp.Equal(observing, enforcing) {
		t.Error("enforce wrote nothing")
	}
	s.root(t, host, "pim-hostd enforce").Want(t, 0)
	if diff := cmp.Diff(enforcing, s.etc(t, host)); diff != "" {
		t.Errorf("the second enforce changed /etc:\n%s", diff)
	}
	s.root(t, host, "pim-hostd observe").Want(t, 0)
	if diff := cmp.Diff(observing, s.etc(t, host)); diff != "" {
		t.Errorf("observe did not give back:\n%s", diff)
	}
}

// etc lists every file and link under /etc with mode, owner and hash.
func (s *hostLab) etc(t *testing.T, machine string) []string {
	t.Helper()
	out := s.root(t, machine,
		`cd /etc && find . -type f -printf '%p %m %u %g\n'; find . -type f -exec sha256sum {} +; find . -type l -printf '%p -> %l\n'`).Want(t, 0).Out
	return slices.Sorted(strings.SplitSeq(out, "\n")) // find's order depends on the disk
}

// earlierUserManagers tests this attack: a role's account has a systemd user manager, because lingering was enabled
// before or after enforce. A user with a grant could have it start processes outside the grant's unit. One account is in
// /etc/passwd, and the other only in the name service, as with LDAP.
func (s *hostLab) earlierUserManagers(t *testing.T, host string) {
	s.root(t, host, notInPasswd+" && loginctl enable-linger postgres deploy").Want(t, 0)
	manager := func() bool {
		return s.root(t, host, "pgrep -u postgres -x systemd && pgrep -u deploy -x systemd").Code == 0
	}
	wait.Within(t, "user managers", timeout, manager)
	for _, account := range []string{"postgres", "deploy"} {
		wait.Within(t, "it to start commands", timeout, func() bool {
			return s.root(t, host, `runuser -u `+account+` -- env XDG_RUNTIME_DIR="/run/user/$(id -u `+account+
				`)" systemd-run --user sh -c 'trap "" TERM; sleep 7911; true'`).Code == 0
		})
		s.awaitProcess(t, host, account+" .*sleep 7911$") // it ignores SIGTERM
	}
	for line, code := range map[string]int{"observe": 0, "doctor": 1, "enforce": 1} {
		got := s.root(t, host, "pim-hostd "+line+" 2>&1").Want(t, code).Out
		if !strings.Contains(got, "deploy has a systemd user manager, which runs run-") {
			t.Errorf("%s does not name the service:\n%s", line, got)
		}
	}
	s.root(t, host, "pgrep -u postgres -x sleep && pgrep -u deploy -x sleep").Want(t, 0)
	s.enforceFromShell(t, host)
	key := newKey(t)
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	login := slices.Concat([]string{"ssh"}, s.putKey(t, host, "k", key, s.deployment.Certificate(d, key, nil)),
		[]string{"postgres@localhost"})
	for _, before := range []string{"true", "loginctl enable-linger postgres"} {
		s.root(t, host, before)
		s.ExecAs(t, host, "alice", append(login,
			"XDG_RUNTIME_DIR=/run/user/$(id -u) systemd-run --user sleep 7912")...).Refused(t)
		if out := s.processesMatching(t, host, "sleep 791[12]$"); out != "" {
			t.Errorf("after %s, in no grant's unit:\n%s", before, out)
		}
	}
	s.ExecAs(t, host, "alice", append(login, "true")...).Want(t, 0)
	s.root(t, host, "pim-hostd observe").Want(t, 0)
	wait.Within(t, "the user managers again", timeout, manager)
}

// enforceFromShell checks that root can run enforce over ssh: the shell survives, and root's user manager stops. From
// inside that user manager, enforce must refuse, because it would kill itself halfway.
func (s *hostLab) enforceFromShell(t *testing.T, host string) {
	t.Helper()
	s.root(t, host, "install -D -m 600 /home/alice/.ssh/authorized_keys /root/.ssh/authorized_keys").Want(t, 0)
	login := func(line string) labtest.Result {
		s.AwaitSSHD(t, host)
		return s.As(t, "alice", "ssh", "-o", "BatchMode=yes", "root@"+host, line)
	}
	halfway := login("XDG_RUNTIME_DIR=/run/user/0 systemd-run --user -q --pipe --wait " +
		"/usr/sbin/pim-hostd enforce --stop-services").Refused(t)
	if !strings.Contains(halfway.Err, "try: systemd-run --pipe --wait pim-hostd enforce") ||
		s.root(t, host, "test -e /var/lib/pim-ssh/enforcing").Code == 0 {
		t.Errorf("inside of a user manager it says %s", halfway.Err)
	}
	login("systemctl is-active user@0.service && pim-hostd enforce --stop-services && "+
		"! systemctl is-active user@0.service").Want(t, 0)
}

// notInPasswd is a shell script that moves postgres from /etc/passwd to /etc/userdb, where only the name service finds
// it.
const notInPasswd = `set -e
	mkdir -p /etc/userdb
	printf '{"userName":"postgres","uid":%s,"gid":%s,"homeDirectory":"/home/postgres","shell":"/bin/bash"}' "$(id -u postgres)" "$(id -g postgres)" >/etc/userdb/postgres.user
	ln -s postgres.user "/etc/userdb/$(id -u postgres).user"
	sed -i /^postgres:/d /etc/passwd
	id postgres`
