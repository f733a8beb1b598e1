//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
)

// recordedHost is a host on which alice holds db-admin.
type recordedHost struct {
	*hostLab
	host  string
	login string // her ssh command for postgres@localhost
}

// setRecord gives the host a revision with the given `record` setting for db-admin, and waits until the agent has
// applied it to /etc.
func (h recordedHost) setRecord(t *testing.T, record policy.Record) {
	t.Helper()
	key, err := signtest.NewAgeIdentity()
	if err != nil {
		t.Fatal(err)
	}
	h.revise(t, h.host, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Record = record
		doc.Roles["db-admin"] = role
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient(key.Recipient().String())}, Keep: statement.Day}
	})
	wait.Within(t, "user_readenv to follow the policy", timeout, func() bool {
		return (h.root(t, h.host, "grep -q user_readenv=1 /etc/pam.d/sshd").Code == 0) == (record == policy.RecordNone)
	})
	h.awaitEnforce(t, h.host)
	h.awaitSudo(t, h.host)
}

// alice runs a shell command in alice's own account, and returns its stdout and stderr. It must exit with code and print
// words.
func (h recordedHost) alice(t *testing.T, line string, code int, words string) string {
	t.Helper()
	got := h.ExecAs(t, h.host, "alice", "sh", "-c", "exec 2>&1; "+line).Want(t, code).Out
	if !strings.Contains(got, words) {
		t.Errorf("%s: want %q in:\n%s", line, words, got)
	}
	return got
}

// spoil runs a shell command as root, and waits until the host has the finding id. The returned function runs undo, and
// waits until the finding is gone.
func (h recordedHost) spoil(t *testing.T, line, id, undo string) func() {
	t.Helper()
	change := func(line string, want bool) {
		h.root(t, h.host, line+" && systemctl reload ssh").Want(t, 0)
		h.awaitAgentFinding(t, h.host, id, want)
		h.AwaitSSHD(t, h.host)
	}
	change(line, true)
	for command, code := range map[string]int{"doctor": 1, "check": 0} {
		if got := h.root(t, h.host, "pim-hostd "+command).Want(t, code).Out; !strings.Contains(got, id+": ") {
			t.Errorf("%s says:\n%s", command, got)
		}
	}
	return func() { change(undo, false) }
}

const (
	// showsRecorder is a quoted shell command that prints the names of its ancestor processes.
	showsRecorder = `'p=$$; while [ $p != 1 ]; do cat /proc/$p/comm; p=$(ps -o ppid= -p $p | tr -d " "); done'`
	forceCommand  = `printf 'Match User postgres\nForceCommand echo forced in $HOME\n' >/etc/ssh/sshd_config.d/site.conf`
	cannotRecord  = "the role requires session recording, and this host cannot record"
)

// TestHostRecordsSessionsAccordingToCurrentPolicyRevision follows one grant through revisions that record more and
// more, and then nothing.
func TestHostRecordsSessionsAccordingToCurrentPolicyRevision(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	key := newKey(t)
	host := s.hosts[0]
	stack := string(s.Get(t, host, "/etc/pam.d/sshd"))
	old := s.startSessions(t, host, s.deployment.Dossier("alice", "db-admin", statement.HostName(host), 3000, key, "bob"), key)
	h := recordedHost{s, host, old.login}

	h.setRecord(t, policy.RecordOn)
	s.wantRunning(t, host, old, true, "with record: true")
	h.alice(t, h.login+" "+showsRecorder, 0, "pim-record")
	t.Run("no file of the account runs before the recorder", h.startFilesRunInside)
	t.Run("people are told, and programs are not", h.usersAreToldOfRecording)
	t.Run("sudo goes on when its log has no room", h.sudoWithoutDiskSpace)
	t.Run("what cannot be recorded goes on", func(t *testing.T) {
		defer h.spoil(t, forceCommand, "recorder_overruled", "rm /etc/ssh/sshd_config.d/site.conf")()
		h.alice(t, h.login+" true", 0, "forced in "+h.home(t))
		defer h.spoil(t, "mv /usr/lib/pim-ssh/pim-record /root", "recorder_missing", "mv /root/pim-record /usr/lib/pim-ssh")()
		h.alice(t, "sudo -n -u postgres echo goes on", 0, "goes on")
	})

	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sh", "-c", h.login+" sleep 7803")
	s.awaitProcess(t, host, " postgres .* sleep 7803$")
	h.setRecord(t, policy.RecordRequired)
	s.awaitNoProcess(t, host, old.sleep)
	h.alice(t, h.login+" "+showsRecorder, 0, "pim-record")
	t.Run("what cannot be recorded is refused", func(t *testing.T) {
		undo := h.spoil(t, forceCommand, "recorder_overruled", "rm /etc/ssh/sshd_config.d/site.conf")
		h.alice(t, strings.Replace(h.login, "LogLevel=ERROR", "LogLevel=INFO", 1)+" true", 255, cannotRecord)
		h.alice(t, "sudo -n -u postgres true", 0, "")
		undo()
		defer h.spoil(t, "echo Defaults log_output >/etc/sudoers.d/site", "recording_sudo", "rm /etc/sudoers.d/site")()
		h.alice(t, "sudo -n -u postgres true", 1, cannotRecord)
		h.alice(t, h.login+" true", 0, "")
	})
	if s.processesMatching(t, host, " postgres .* sleep 7803$") == "" {
		t.Error("a login that was recorded has ended")
	}

	h.setRecord(t, policy.RecordNone)
	if got := h.alice(t, h.login+" "+showsRecorder, 0, "sshd"); strings.Contains(got, "pim-record") {
		t.Errorf("still recorded:\n%s", got)
	}
	if got := string(s.Get(t, host, "/etc/pam.d/sshd")); got != stack {
		t.Errorf("/etc/pam.d/sshd is not as before:\n%s", got)
	}
}

func (h recordedHost) home(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(h.root(t, h.host, "echo ~postgres").Want(t, 0).Out)
}

// startFilesRunInside checks that an account cannot escape recording through its startup files. ~/.bashrc must run under
// the recorder, and ~/.pam_environment must be ignored.
func (h recordedHost) startFilesRunInside(t *testing.T) {
	home := h.home(t)
	h.Put(t, h.host, home+"/.bashrc", 0o644, []byte("echo bashrc below $(cat /proc/$PPID/comm)\n"))
	h.Put(t, h.host, home+"/.pam_environment", 0o644, []byte("HOME DEFAULT="+home+"\nREAD DEFAULT=yes\n"))
	defer h.root(t, h.host, "rm ~postgres/.bashrc ~postgres/.pam_environment")
	want := "bashrc below pim-record\n" + home + "\n"
	if got := h.alice(t, h.login+` 'echo $HOME$READ$PIM_SSH_HOME$_FISH_WARNED_data'`, 0, ""); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	h.root(t, h.host, "sed -i 's/user_readenv=0(pim-ssh)/user_readenv=1/' /etc/pam.d/sshd").Want(t, 0)
	wait.Within(t, "the agent to turn user_readenv off again", timeout, func() bool {
		return h.root(t, h.host, "grep -q user_readenv=1 /etc/pam.d/sshd").Code != 0
	})
	h.awaitEnforce(t, h.host)
}

// onTerminal runs a shell command as alice on a terminal, and returns what the terminal shows.
func (h recordedHost) onTerminal(t *testing.T, line string) string {
	t.Helper()
	return h.BeginLab(t, "exec", h.host, "--as", "alice", "-t", "--", "sh", "-c", line).Wait(t, timeout).Want(t, 0).Out
}

func (h recordedHost) usersAreToldOfRecording(t *testing.T) {
	for line, told := range map[string]bool{
		"echo exit | " + h.login + " -tt":   true,
		"sudo -u postgres true":             true,
		h.login + " -tt true":               false,
		"sudo -H -S -n -u postgres true":    false,
		"sudo -u postgres true 2>&1 | tail": false,
	} {
		if got := h.onTerminal(t, line); strings.Contains(got, "is recorded") != told {
			t.Errorf("%s: want told %v:\n%s", line, told, got)
		}
	}
	var left string
	if !wait.Poll(timeout, func() bool { // a recorder may outlive its sudo
		left = h.root(t, h.host, "ls -A /run/pim-ssh/iolog").Want(t, 0).Out
		return left == ""
	}) {
		t.Errorf("sudo's logs stay: %s", left)
	}
}

func (h recordedHost) sudoWithoutDiskSpace(t *testing.T) {
	h.root(t, h.host, "mount -t tmpfs -o size=4k,mode=700 full /run/pim-ssh/iolog && head -c 4096 /dev/zero >/run/pim-ssh/iolog/fill").Want(t, 0)
	defer h.root(t, h.host, "umount /run/pim-ssh/iolog")
	h.alice(t, "sudo -n -u postgres seq 100000 | tail -1", 0, "100000")
	if got := h.onTerminal(t, "sudo -u postgres seq 5000"); !strings.Contains(got, "\n5000") {
		t.Errorf("on a terminal:\n%.300s", got)
	}
}
