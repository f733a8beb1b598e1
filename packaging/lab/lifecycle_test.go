//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestHostCanBeRekeyedRemovedAndEnrolledAgain, after its enrolment: it tells how it is. Root changes its ssh host key
// as everywhere, and plain ssh goes on without a question. An operator removes it while root sessions are open: they
// end, and nothing starts there any more. It is enrolled anew under its old name by the very lines that its doctor
// says, and works.
func TestHostCanBeRekeyedRemovedAndEnrolledAgain(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.revise(t, "\nroles:\n", staleRoles)
	t.Run("web1 is cut off", func(t *testing.T) {
		t.Parallel()
		s.offlineBounds(t)
	})
	t.Run("db1", func(t *testing.T) {
		t.Parallel()
		s.hostLifecycle(t)
	})
}

func (s fullLab) hostLifecycle(t *testing.T) {
	for _, chapter := range []struct {
		sentence string
		run      func(fullLab, *testing.T)
	}{
		{"it tells whether it enforces and what its doctor found", fullLab.hostStatus},
		{"its host key changes, and nobody meets a prompt", fullLab.newHostKey},
		{"it is removed, and starts nothing any more", fullLab.removeHost},
		{"it is enrolled anew under its old name", fullLab.enrolAgain},
	} {
		t.Run(chapter.sentence, func(t *testing.T) { chapter.run(s, t) })
	}
}

// wantNoPrompt checks that alice's plain ssh to db1, on a terminal, does not prompt about an unknown host key. It
// returns the key that the host presented.
func (s fullLab) wantNoPrompt(t *testing.T, when string) string {
	t.Helper()
	s.AwaitSSHD(t, "db1")
	got := s.Begin(t, "alice", "ssh", "-v", "-o", "KnownHostsCommand=/usr/bin/pim-ssh known-hosts %H", "-o",
		"GlobalKnownHostsFile=/dev/null",
		"-o", "UserKnownHostsFile=/dev/null", "alice@db1", "id -un").Wait(t, time.Minute)
	_, shown, _ := strings.Cut(got.Out, "Server host key: ")
	shown, _, _ = strings.Cut(shown, "\r")
	if got.Code != 0 || !strings.Contains(got.Out, "\nalice\r\n") ||
		!strings.Contains(got.Out, "is known and matches") {
		t.Errorf("%s: exit code %d, want no question\n%s", when, got.Code, got.Out)
	}
	return shown
}

// awaitKnownKeys waits until alice's pim-ssh knows exactly the given number of host keys for db1.
func (s fullLab) awaitKnownKeys(t *testing.T, keys int) {
	t.Helper()
	wait.Within(t, "alice to hear of the host's keys", time.Minute, func() bool {
		s.pim(t, "alice", "roles").Want(t, 0)
		return strings.Count(s.pim(t, "alice", "known-hosts", "db1").Out, "\n") == keys
	})
}

func (s fullLab) newHostKey(t *testing.T) {
	const lines = "/etc/ssh/sshd_config.d/10-host-keys.conf"
	s.pim(t, "alice", "roles").Want(t, 0)
	first := s.wantNoPrompt(t, "as installed")
	s.Exec(t, "db1", "sh", "-ec", `ssh-keygen -q -t ed25519 -N "" -f /etc/ssh/host_key_2
		printf 'HostKey /etc/ssh/ssh_host_ed25519_key\nHostKey /etc/ssh/host_key_2\n' >`+lines+`; systemctl reload ssh`).Want(t, 0)
	if again := s.wantNoPrompt(t, "with a second key"); again != first {
		t.Errorf("sshd shows %s, and %s before", again, first)
	}
	s.awaitKnownKeys(t, 2)
	s.Exec(t, "db1", "sh", "-ec", `printf 'HostKey /etc/ssh/host_key_2\n' >`+lines+`; systemctl reload ssh`).Want(t, 0)
	if second := s.wantNoPrompt(t, "with the new key alone"); second == first {
		t.Errorf("sshd still shows %s", second)
	}
	s.awaitKnownKeys(t, 1)
	s.wantNoPrompt(t, "once the old one is forgotten")
	// Update the lab's own known_hosts, which the next tests use.
	key := strings.Fields(string(s.Get(t, "db1", "/etc/ssh/host_key_2.pub")))
	s.Exec(t, "desk", "sh", "-ec", "sed -i /^db1,/d /etc/ssh/ssh_known_hosts; echo db1 "+key[0]+" "+key[1]+
		" >>/etc/ssh/ssh_known_hosts").Want(t, 0)
}

func (s fullLab) removeHost(t *testing.T) {
	s.grant(t, "alice", "root@db1", "10m", "bob", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.BeginLab(t, append([]string{"as", "alice", "--"},
		sshLine("root@db1", "trap '' TERM HUP; sleep 7921; true")...)...)
	s.BeginLab(t, "exec", "db1", "--as", "alice", "--", "sudo", "-n", "sh", "-c",
		"trap '' TERM HUP; setsid sleep 7922; true")
	s.awaitRunning(t, "db1", "sleep 7921")
	s.awaitRunning(t, "db1", "sleep 7922")
	s.pim(t, "alice", "host", "remove", "db1", "--why", "mine", "--yes").Want(t, 3)
	s.pim(t, "dave", "host", "remove", "db1", "--why", "INC-50 its disk was stolen", "--yes").Want(t, 0)
	wait.Within(t, "the root sessions to end", time.Minute, func() bool {
		return len(s.running(t, "db1", "sleep 7921"))+len(s.running(t, "db1", "sleep 7922")) == 0
	})
	for _, when := range []string{"at once", "after a restart of the agent"} {
		s.wantNoAccess(t, "alice", "db1", "root")
		if got := s.ssh(t, "erin", "erin@db1", "id -un"); got.Out != "erin\n" {
			t.Errorf("%s: erin's own login: exit code %d %s", when, got.Code, got.Err)
		}
		if when == "at once" {
			s.Exec(t, "db1", "systemctl", "restart", "pim-hostd").Want(t, 0)
		}
	}
	if list := s.pim(t, "dave", "host", "list").Want(t, 0).Out; strings.Contains(list, "db1") {
		t.Errorf("it is listed\n%s", list)
	}
	s.pim(t, "alice", "request", "root@db1", "--for", "5m", "--why", "x", "--no-wait").Want(t, 4)
	if got := s.pim(t, "alice", "known-hosts", "db1").Want(t, 0); got.Out != "" {
		t.Errorf("people's ssh knows it: %s", got.Out)
	}
}

func (s fullLab) enrolAgain(t *testing.T) {
	code := strings.Fields(s.pim(t, "dave", "host", "add", "db1", "--label", "tier=db").Want(t, 0).Out)[2]
	doctor := s.Exec(t, "db1", "pim-hostd", "doctor").Want(t, 1).Out
	_, lines, shown := strings.Cut(doctor, "to enrol this machine again: ")
	lines, _, _ = strings.Cut(lines, "\n")
	if !shown || !strings.Contains(doctor, "host_removed: this machine was removed from the deployment by dave") ||
		!strings.Contains(doctor, "pim-hostd release") {
		t.Fatalf("its doctor says\n%s", doctor)
	}
	s.Exec(t, "db1", "sh", "-ec", strings.ReplaceAll(lines, "CODE", code)).Want(t, 0)
	wait.Within(t, "the host to be one again", time.Minute, func() bool {
		return strings.Contains(s.pim(t, "dave", "host", "list").Out, "db1")
	})
	s.wantNoAccess(t, "alice", "db1", "root") // her grant was for the removed machine
	s.grant(t, "alice", "root@db1", "5m", "bob", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.ssh(t, "alice", "root@db1", "true").Want(t, 0)
	s.wantNoPrompt(t, "enrolled anew")
}
