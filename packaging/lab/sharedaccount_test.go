//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// alice and erin work in one account at the same time, each under her own grant.
func TestUsersSharingAccountAreEachBoundByOwnGrant(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.revise(t, "accounts: [deploy]\n", "accounts: [deploy]\n    sudo_from: deploy\n"+
		"    sudo: [{as: root, commands: [/usr/bin/id -un, /usr/bin/sleep 7951, /usr/bin/sleep 7952]}]\n",
		"    groups: [www-data]\n", "",
		"\nroles:\n", "\nroles:\n  web-look: {hosts: {names: [web1]}, accounts: [deploy], eligible: [bob, erin],\n"+
			"    approvals: none, plain_key: true, longest: 1h}\n")
	t.Run("each job of tmux and screen ends with the window of who started it", func(t *testing.T) {
		t.Parallel()
		s.jobsEndWithTheirWindows(t)
	})
	t.Run("sudo from the account is its holder's alone", func(t *testing.T) {
		t.Parallel()
		s.sudoFromASharedAccount(t)
	})
}

// detachedJobs are commands that start a background job as postgres. Their format arguments are a user and a number.
// With -r, screen joins any server that it finds.
var detachedJobs = []string{
	`ssh postgres@db1 "tmux new -d sleep %[2]d"`,
	`ssh %[1]s@db1 "sudo -n -iu postgres tmux new -d sleep %[2]d"`,
	`ssh postgres@db1 "screen -dmS work sleep infinity; until screen -S work -X screen sleep %[2]d; do :; done"`,
	`ssh %[1]s@db1 "sudo -n -u postgres screen -S work -X screen sleep %[2]d"`,
}

func (s fullLab) jobsEndWithTheirWindows(t *testing.T) {
	grants := map[string]string{}
	first := map[string]int{"alice": 7930, "erin": 7940}
	running := func(user string) (count int) {
		for i := range detachedJobs {
			count += len(s.running(t, "db1", fmt.Sprint("sleep ", first[user]+i)))
		}
		return count
	}
	for _, user := range []string{"alice", "erin"} {
		grants[user] = s.grant(t, user, "db-admin@db1", "10m", "bob")
		s.awaitSuccess(t, "db1", user, "sudo -n -u postgres true")
		for i, job := range detachedJobs {
			s.As(t, user, "timeout", "50", "sh", "-c", fmt.Sprintf(job, user, first[user]+i)).Want(t, 0)
			s.awaitRunning(t, "db1", fmt.Sprint("sleep ", first[user]+i))
		}
	}
	if got := s.ssh(t, "erin", "postgres@db1", "tmux ls").Want(t, 0).Out; strings.Count(got, "\n") != 2 {
		t.Errorf("erin sees other sessions than her own two:\n%s", got)
	}
	got := s.ssh(t, "erin", "postgres@db1", "sudo -n -u postgres true").Want(t, 1)
	if want := "work from the account erin, not from postgres; try: ssh erin@db1"; !strings.Contains(got.Err, want) {
		t.Errorf("sudo in the login says %q, want %q", got.Err, want)
	}
	s.pim(t, "alice", "cancel", grants["alice"]).Ended(t)
	wait.Within(t, "alice's jobs end", timeout, func() bool { return running("alice") == 0 })
	if got := running("erin"); got != len(detachedJobs) {
		t.Errorf("%d of erin's %d jobs outlive alice's window", got, len(detachedJobs))
	}
	s.pim(t, "erin", "cancel", grants["erin"]).Ended(t)
	wait.Within(t, "erin's jobs end, and nothing is left", timeout, func() bool {
		return running("erin") == 0 && s.Exec(t, "db1", "ls", "/run/pim-ssh/sockets").Want(t, 0).Out == ""
	})
}

func (s fullLab) sudoFromASharedAccount(t *testing.T) {
	const sudo = "sudo -n /usr/bin/id -un"
	grants := map[string]string{}
	look := s.grant(t, "erin", "web-look@web1", "1h") // her ssh-agent offers this grant first
	for user, job := range map[string]string{"alice": "/usr/bin/sleep 7951", "erin": "/usr/bin/sleep 7952"} {
		grants[user] = s.grant(t, user, "web-deploy@web1", "10m")
		wait.Within(t, user+" is root from deploy", timeout, func() bool {
			return s.ssh(t, user, "deploy@web1", sudo).Out == "root\n"
		})
		s.Begin(t, user, sshLine("deploy@web1", "sudo -n "+job)...)
		s.awaitRunning(t, "web1", job)
	}
	s.grant(t, "bob", "web-look@web1", "10m")
	wait.Within(t, "bob logs in", timeout, func() bool { return s.ssh(t, "bob", "deploy@web1", "true").Code == 0 })
	const notInALogin = "sudo from the shared account deploy works only in a session of a user whose grant allows it"
	// A service with delegated cgroups can create one with the same name as that of alice's login.
	session := s.Exec(t, "web1", "sh", "-c",
		`sed -n 's|^0::/system.slice/||p' /proc/$(pgrep -fx '/usr/bin/sleep 7951')/cgroup | grep .`).Want(t, 0).Out
	imitate := `c=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/` + strings.TrimSpace(session) +
		`; mkdir -p $c && echo 0 >$c/cgroup.procs && ` + sudo
	s.Put(t, "web1", "/tmp/imitate", 0o644, []byte(imitate))
	for who, c := range map[string]struct {
		got  labtest.Result
		says string
	}{
		"bob, who has the account by another role": {s.ssh(t, "bob", "deploy@web1", sudo), notInALogin},
		"a service of the account":                 {s.ExecAs(t, "web1", "deploy", "sh", "-c", sudo), notInALogin},
		"a service that imitates alice's unit": {s.Exec(t, "web1", "systemd-run", "--quiet", "--pipe", "--uid=deploy",
			"-pDelegate=yes", "sh", "/tmp/imitate"), notInALogin},
		"alice from her own account": {s.ssh(t, "alice", "alice@web1", sudo), "password"},
		"alice with another command": {s.ssh(t, "alice", "deploy@web1", "sudo -n /usr/bin/id"), "not allowed"},
	} {
		if c.got.Code != 1 || c.got.Out != "" || !strings.Contains(c.got.Err, c.says) {
			t.Errorf("%s: exit code %d, want 1 and %q\n%s%s", who, c.got.Code, c.says, c.got.Out, c.got.Err)
		}
	}
	s.pim(t, "alice", "cancel", grants["alice"]).Ended(t)
	wait.Within(t, "alice's run ends", timeout, func() bool {
		return len(s.running(t, "web1", "/usr/bin/sleep 7951")) == 0
	})
	if len(s.running(t, "web1", "/usr/bin/sleep 7952")) == 0 {
		t.Error("erin's run ended with alice's grant")
	}
	s.ssh(t, "erin", "deploy@web1", sudo).Want(t, 0)
	if got := s.ssh(t, "erin", "deploy@web1", "cat /proc/self/cgroup").Want(t, 0).Out; !strings.Contains(got, look) {
		t.Errorf("erin does not log in under her grant without sudo:\n%s", got)
	}
	wait.Within(t, "the record has erin's run under her grant", timeout, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "show", grants["erin"]).Out, "sleep 7952")
	})
	if got := s.pim(t, "frank", "audit", "show", grants["erin"]).Out; strings.Contains(got, "sleep 7951") {
		t.Errorf("the record has alice's run under erin's grant:\n%s", got)
	}
}
