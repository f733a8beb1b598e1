//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// An operator removes an enforcing host by mistake. With no broker running, custodians get back in by the command that
// the warning named, and only if the machine shows the host key that it was enrolled with.
func TestBreakglassReachesARemovedHost(t *testing.T) {
	parallel(t)
	l := labtest.Up(t, "--hosts", "1")
	want := func(said, part string) {
		t.Helper()
		if !strings.Contains(said, part) {
			t.Errorf("it does not say %q:\n%s", part, said)
		}
	}
	l.Exec(t, "desk", "install", "-o", "dave", "-m", "600", "/root/custodians/c1", "/root/custodians/c3",
		"/home/dave").Want(t, 0)
	l.As(t, "dave", "pim-ssh", "host", "token", "db2", "--out", "/tmp/db2.token").Want(t, 0)
	l.Put(t, "db1", "/root/db2.token", 0o600, l.Get(t, "desk", "/tmp/db2.token"))
	want(l.Exec(t, "db1", "pim-hostd", "enrol", "/root/db2.token").Want(t, 1).Err, "check that you are on the right machine")

	warning := l.As(t, "dave", "pim-ssh", "host", "remove", "db1", "--why", "I meant db2", "--yes").Want(t, 0).Err
	want(warning, "in enforce mode")
	want(warning, "pim-ssh breakglass open db1")
	want(l.As(t, "alice", "pim-ssh", "request", "root@db1", "--why", "x", "--no-wait").Want(t, 4).Err, "removed by dave")
	wait.Within(t, "db1 to learn of its removal", timeout, func() bool {
		return strings.Contains(l.Journal(t, "db1", "pim-hostd"), "THIS HOST WAS REMOVED")
	})
	l.Kill(t, "b1")
	l.Exec(t, "db1", "systemctl", "restart", "pim-hostd").Want(t, 0)
	open := func(command string) labtest.Result {
		return l.As(t, "dave", "sh", "-c", `echo "$0" | pim-ssh breakglass open db1 --key c1 --key c3`, command)
	}
	want(open("echo I am $(sudo -n id -un)").Want(t, 0).Out, "I am root")

	l.Exec(t, "db1", "sh", "-ec", `mkdir /root/keys; mv /etc/ssh/ssh_host_* /root/keys; ssh-keygen -A
		systemctl restart ssh`).Want(t, 0)
	l.AwaitSSHD(t, "db1")
	want(open("true").Want(t, 3).Err, "Host key verification failed")
	l.Exec(t, "db1", "sh", "-ec", "mv /root/keys/* /etc/ssh; systemctl restart ssh").Want(t, 0)
	l.AwaitSSHD(t, "db1")

	released := open("sudo -n pim-hostd release 2>&1").Want(t, 0).Out
	want(released, "all changes to /etc have been undone")
	want(released, "before you log out")
}
