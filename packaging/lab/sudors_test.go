//go:build lab && platforms

package lab

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// twoSudos is a lab whose hosts have both classic sudo and sudo-rs. db1 has the newest sudo-rs and update-alternatives,
// as Ubuntu does. web1 has the oldest sudo-rs, which is not yet in use. On both, old sudo rules allow alice and mallory
// everything.
type twoSudos struct{ fullLab }

const (
	toClassic = "update-alternatives --quiet --set sudo /usr/bin/sudo.ws"
	toSudoRs  = "update-alternatives --quiet --set sudo /usr/lib/cargo/bin/sudo"
	// editSecret is a shell command that tries to append a line to root's /etc/secret with sudoedit.
	editSecret = "SUDO_EDITOR=/usr/local/bin/append sudo -n -e /etc/secret"
	hasEnd     = "grep -q NOTAFTER /run/pim-ssh/sudoers.d/g-*"
)

func TestGrantsAreEnforcedAndAuditedWithSudoRS(t *testing.T) {
	parallel(t)
	s := twoSudos{fullLab{labtest.Up(t, "--unrecorded", "--system", "db1=sudo-rs", "--system", "web1=trixie")}}
	for _, host := range []string{"db1", "web1"} {
		s.Put(t, host, "/etc/sudoers.d/old", 0o440, []byte("alice, mallory ALL=(ALL:ALL) NOPASSWD: ALL\nDefaults targetpw\n"))
		s.Put(t, host, "/usr/local/bin/append", 0o755, []byte("#!/bin/sh\nfor file; do :; done; echo edited >>\"$file\"\n"))
		s.Put(t, host, "/etc/secret", 0o600, nil)
	}
	s.wantClosed(t, "db1")
	id := s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres setsid -f sleep 7511 >/dev/null 2>&1")
	for _, step := range []struct {
		sentence string
		run      func(*testing.T)
	}{
		{"a grant gives its rules alone, and the record has its commands", s.grantWorks},
		{"doctor reads sudoers without cvtsudoers", s.doctorReads},
		{"to classic sudo under a grant", s.changeAlive},
		{"an administrator's log file gets granted runs", s.ownLogFile},
		{"to sudo-rs and back with the agent dead", s.changeDead},
		{"the drop-in of 0.2.0 is replaced", s.oldDropIn},
		{"no session ended, and no rule outlasts a boot", func(t *testing.T) { s.reboot(t, id) }},
		{"the oldest sudo-rs, by a link alone", s.oldest},
	} {
		if !t.Run(step.sentence, step.run) {
			t.Fatal(s.Journal(t, "db1", "pim-hostd"))
		}
	}
}

func (s twoSudos) root(t *testing.T, host, line string) string {
	t.Helper()
	return s.Exec(t, host, "sh", "-ec", line).Want(t, 0).Out
}

// wantClosed checks that the old sudo rules give alice and mallory no access, through any sudo that the host has.
func (s twoSudos) wantClosed(t *testing.T, host string) {
	t.Helper()
	for _, user := range []string{"alice", "mallory"} {
		got := s.ExecAs(t, host, user, "sh", "-c",
			"for sudo in sudo sudo-rs sudo.ws; do $sudo -n id; $sudo -n -i id; done; "+editSecret)
		if strings.Contains(got.Out, "uid=") || s.root(t, host, "cat /etc/secret") != "" {
			t.Errorf("an old rule works for %s:\n%s%s", user, got.Out, got.Err)
		}
	}
}

// awaitHealthy waits until alice's shell command succeeds without any output, such as a warning from sudo, and doctor has
// no finding.
func (s twoSudos) awaitHealthy(t *testing.T, host, line string) {
	t.Helper()
	s.awaitSuccess(t, host, "alice", `said=$(`+line+` 2>&1) && test -z "$said"`)
	s.awaitSuccess(t, host, "root", "pim-hostd doctor")
}

func (s twoSudos) awaitCommand(t *testing.T, host, command string) {
	t.Helper()
	s.awaitReport(t, host, command, timeout, statement.CommandRan,
		func(r statement.Report) bool { return r.Command == command && r.Session != "" })
}

func (s twoSudos) grantWorks(t *testing.T) {
	s.awaitHealthy(t, "db1", "sudo -n -u postgres true 'a b'")
	s.wantClosed(t, "db1")
	s.awaitCommand(t, "db1", `true "a b"`)
	if in := s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "-i", "cat", "/proc/self/cgroup").Want(t,
		0).Out; !strings.Contains(in, "/pim-g-") {
		t.Errorf("sudo -i is in no grant's unit:\n%s", in)
	}
	s.awaitCommand(t, "db1", "sudo -n -u postgres -i cat /proc/self/cgroup")
	// sudo-rs before 0.2.14 would skip PAM for sudoedit.
	s.root(t, "db1", "install -o postgres -m 600 /dev/null /etc/postgres-secret")
	s.ExecAs(t, "db1", "alice", "sh", "-c",
		"SUDO_EDITOR=/usr/local/bin/append sudo -n -u postgres -e /etc/postgres-secret").Want(t, 1)
	s.root(t, "db1", "test ! -s /etc/postgres-secret")
}

func (s twoSudos) doctorReads(t *testing.T) {
	got := s.root(t, "db1", `umask 227; cp /etc/sudoers /etc/sudoers-rs; cd /etc/sudoers.d
		printf 'Defaults env_keep += "LD_PRELOAD"\nDefaults insults_nobody\nerin ALL=(ALL) ALL\nbreakglass ALL=!ALL\n' >zzz
		pim-hostd doctor -o json || true; rm zzz /etc/sudoers-rs`)
	for _, id := range []string{"sudoers_sources", "sudoers_defaults", "sudoers_refused", "sudoers_rule_behind_deny",
		"breakglass_sudo"} {
		if !strings.Contains(got, `"`+id+`"`) {
			t.Errorf("no %s in:\n%s", id, got)
		}
	}
	s.awaitHealthy(t, "db1", "sudo -n -u postgres true")
}

func (s twoSudos) changeAlive(t *testing.T) {
	s.root(t, "db1", toClassic)
	s.wantClosed(t, "db1")
	s.awaitSuccess(t, "db1", "root", hasEnd+" && grep -q pam_acct_mgmt /etc/sudoers.d/zz-pim-ssh")
	s.awaitHealthy(t, "db1", "sudo -n -u postgres /usr/bin/test classic")
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "test", "logged").Want(t, 0)
	s.awaitCommand(t, "db1", "/usr/bin/test logged")
}

func (s twoSudos) ownLogFile(t *testing.T) {
	s.Put(t, "db1", "/etc/sudoers.d/cis", 0o440,
		[]byte("Defaults logfile=\"/var/log/sudo.log\", log_year\nDefaults use_pty, timestamp_timeout=5\n"))
	s.awaitSuccess(t, "db1", "root", "! grep -q logfile /run/pim-ssh/sudoers.d/g-*")
	s.awaitHealthy(t, "db1", "sudo -n -u postgres test hardened")
	s.awaitCommand(t, "db1", "test hardened")
	s.root(t, "db1", `tr -s ' \n' ' ' </var/log/sudo.log | grep -E ' 20[0-9]{2} : alice : .*COMMAND=/usr/bin/test hardened'`)
}

func (s twoSudos) changeDead(t *testing.T) {
	change := func(to string) {
		t.Helper()
		s.Kill(t, "db1")
		s.root(t, "db1", to)
		s.wantClosed(t, "db1")
		s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "id").Refused(t)
		if got := s.Exec(t, "desk", slices.Concat(custodiansSSH, []string{"-i", "/root/custodians/c1", "-i",
			"/root/custodians/c2", "breakglass@db1", "sudo -n id -un"})...); got.Out != "root\n" {
			t.Errorf("custodians are not root:\n%s%s", got.Out, got.Err)
		}
		s.Start(t, "db1")
		s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	}
	change(toSudoRs) // sudo-rs rejects the administrator's logfile setting, but still works
	s.awaitSuccess(t, "db1", "root", "pim-hostd doctor | grep -q /etc/sudoers.d/cis")
	s.root(t, "db1", "rm /etc/sudoers.d/cis")
	s.awaitHealthy(t, "db1", "sudo -n -u postgres true")
	change(toClassic)
	s.awaitSuccess(t, "db1", "root", hasEnd+" && pim-hostd doctor")
}

// oldDropIn checks that a sudoers drop-in from 0.2.0 opens nothing under sudo-rs, which skips the line that denied
// everything.
func (s twoSudos) oldDropIn(t *testing.T) {
	s.Kill(t, "db1")
	s.root(t, "db1", `sed -i 's/!#0/!\\#0/' /etc/sudoers.d/zz-pim-ssh; `+toSudoRs)
	s.wantClosed(t, "db1")
	s.Start(t, "db1")
	s.awaitHealthy(t, "db1", "sudo -n -u postgres true")
	s.wantClosed(t, "db1")
}

func (s twoSudos) reboot(t *testing.T, grant string) {
	s.awaitRunning(t, "db1", "sleep 7511")
	s.root(t, "db1", "systemctl -q disable pim-hostd.socket pim-hostd.service; sync -f /etc")
	s.KillMachine(t, "db1")
	s.Start(t, "db1")
	s.root(t, "db1", `test -z "$(ls /run/pim-ssh/sudoers.d)"; ! systemctl -q is-active pim-hostd`)
	s.wantClosed(t, "db1")
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "id").Refused(t)
	s.pim(t, "alice", "cancel", grant).Ended(t)
}

func (s twoSudos) oldest(t *testing.T) {
	const host = "web1"
	id := s.grant(t, "alice", "root@"+host, "1h", "bob", "carol")
	s.awaitSuccess(t, host, "alice", "sudo -n true")
	s.root(t, host, "ln -sf /usr/lib/cargo/bin/sudo /usr/bin/sudo; sudo -V 2>&1 | grep -q 'sudo-rs 0.2.5'")
	s.awaitHealthy(t, host, "sudo -n true")
	s.ExecAs(t, host, "alice", "sudo", "-n", "setsid", "-f", "sh", "-c", "exec sleep 7512 >/dev/null 2>&1").Want(t, 0)
	s.awaitCommand(t, host, `setsid -f sh -c "exec sleep 7512 >/dev/null 2>&1"`)
	s.awaitRunning(t, host, "sleep 7512")
	s.pim(t, "alice", "cancel", id).Ended(t)
	wait.Within(t, "the end of the run", timeout, func() bool { return len(s.running(t, host, "sleep 7512")) == 0 })
	s.wantClosed(t, host)

	// This sudo-rs would apply the first rule to the account backup, and treat the * in the second as a literal.
	got := s.root(t, host, `mkdir -p /etc/pim-ssh; cat >/etc/pim-ssh/host.yaml <<EOF
exempt:
  - {account: backup@corp.example, as: root, commands: [/usr/bin/true]}
  - {account: daemon, as: root, commands: [/usr/bin/id], patterns: ["/usr/bin/echo *"]}
EOF
		pim-hostd enforce || true; pim-hostd doctor || true`)
	for _, words := range []string{"would confuse the account backup@corp.example with a different account",
		"does not support the wildcards"} {
		if !strings.Contains(got, words) {
			t.Errorf("doctor does not say %q:\n%s", words, got)
		}
	}
	s.root(t, host, "! grep backup /etc/sudoers.d/zz-pim-ssh")
	s.ExecAs(t, host, "daemon", "sudo", "-n", "/usr/bin/id").Want(t, 0)
}
