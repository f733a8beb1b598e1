//go:build lab && slow

package lab

import (
	"slices"
	"strings"
	"testing"
)

// mistakenLogins makes enough failed logins from desk to trigger sshd's default penalties, and checks that alice can
// still log in from there.
func (s fullLab) mistakenLogins(t *testing.T, host string) {
	for _, account := range []string{"root", "no-such-account"} {
		got := s.As(t, "mallory", "sh", "-c", "for i in $(seq 8); do ssh -o BatchMode=yes "+account+"@"+host+" true; done")
		if strings.Count(got.Err, "Permission denied") != 8 {
			t.Errorf("as %s: want 8 refusals of the key:\n%s", account, got.Err)
		}
	}
	s.ssh(t, "alice", host, "true").Want(t, 0)
}

// announcement checks that a break-glass login is announced on the terminal of an ordinary session, and on one under
// alice's grant of root.
func (s fullLab) announcement(t *testing.T, host string) {
	ordinary := s.Begin(t, "mallory", "ssh", host)
	defer ordinary.End()
	granted := s.Begin(t, "alice", "ssh", "root@"+host)
	defer granted.End()
	stopped := s.Begin(t, "mallory", "ssh", "-t", host, `perl -MPOSIX -e 'tcflow 0, TCOOFF; exec "sleep", 7505'`)
	defer stopped.End()
	ordinary.Expect(t, ":~$", timeout)
	granted.Expect(t, ":~#", timeout)
	s.awaitRunning(t, host, "sleep 7505")

	login := []string{"-i", "/root/custodians/c1", "-i", "/root/custodians/c2", "breakglass@" + host, "sudo -n true"}
	s.Exec(t, "desk", slices.Concat(custodiansSSH, login)...).Want(t, 0)
	const text = "pim-ssh: BREAK-GLASS: c1 c2 logged in"
	ordinary.Expect(t, text, timeout)
	granted.Expect(t, text, timeout)
}

// localSocket logs in through the socket of systemd-ssh-generator, which starts an sshd with its own options for each
// connection. alice has a grant of root.
func (s fullLab) localSocket(t *testing.T, host string) {
	const proxy = "ProxyCommand=ssh -o BatchMode=yes %n nc -U /run/ssh-unix-local/socket"
	s.Exec(t, host, "install", "-D", "/home/mallory/.ssh/authorized_keys", "/root/.ssh/authorized_keys").Want(t, 0)
	refused := s.As(t, "mallory", "ssh", "-o", "BatchMode=yes", "-o", proxy, "root@"+host, "true").Want(t, 255)
	if !strings.Contains(refused.Err, "root@"+host+": Permission denied") {
		t.Errorf("want a refusal of the key:\n%s", refused.Err)
	}
	s.Exec(t, host, "rm", "/root/.ssh/authorized_keys").Want(t, 0)

	got := s.As(t, "alice", "ssh", "-o", "BatchMode=yes", "-o", proxy, "root@"+host,
		"cat /proc/self/cgroup; pim-hostd doctor").Want(t, 0)
	if !strings.Contains(got.Out, "/pim-g-") {
		t.Errorf("want the session in its grant's unit:\n%s", got.Out)
	}
}
