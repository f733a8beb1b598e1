//go:build lab && slow

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// moreRoles is policy YAML with two roles. erin's role strict refuses or ends any session that cannot be recorded.
// alice's role shell is not recorded.
const moreRoles = `
roles:
  shell: {hosts: {names: [web1]}, own_account: open, eligible: [alice], approvals: {count: 1, from: [approvers]}, longest: 1h}
  strict: {hosts: {names: [db1]}, accounts: [root], sudo: [{as: root, commands: [ALL]}], eligible: [erin],
    approvals: {count: 1, from: [approvers]}, longest: 1h, record: required}
`

// TestEveryKindOfSessionIsRecordedAndFoundByAuditor has people work under roles that record, on Debian 12 (db1) and 13
// (web1), and frank find it again.
func TestEveryKindOfSessionIsRecordedAndFoundByAuditor(t *testing.T) {
	labtest.InstallTrees(t)
	parallel(t)
	s := fullLab{labtest.Up(t, "--trixie", "web1")}
	s.revise(t, "\nroles:\n", moreRoles)
	for _, host := range []string{"db1", "web1"} { // the revision makes sshd reload, which must not fall into a test
		wait.Within(t, host+" enforces the revision", timeout, func() bool {
			return strings.Contains(s.Exec(t, host, "pim-hostd", "enforce").Out, "policy revision 2")
		})
		s.AwaitSSHD(t, host)
	}
	t.Run("db1", func(t *testing.T) {
		t.Parallel()
		t.Run("each way to work is found again", s.waysToWork)
		t.Run("a cut network locks nobody out", s.recordedWhileCutOff)
		t.Run("what outlives its recorder", s.outlivesItsRecorder)
		t.Run("a loss of power", s.recordedUntilPowerFails)
		t.Run("a full disk", s.recordedOnAFullDisk)
	})
	t.Run("web1", func(t *testing.T) {
		t.Parallel()
		t.Run("transfers and ansible work", s.recordedTools)
		t.Run("sudo in a login that is not recorded", s.recordedSudoInAnotherGrantsLogin)
		t.Run("the end of the window", s.recordedUntilTheWindowEnds)
		t.Run("break-glass", s.recordedBreakglass)
	})
}

// typesPassword types a password at a prompt that does not echo, and checks that the shell received it.
func typesPassword(t *testing.T, shell *labtest.Session, prompt string) {
	t.Helper()
	shell.Type(t, fmt.Sprintf(`read -rsp %s-$((6*7)): p; echo; echo %[1]s-has-${#p}`, prompt))
	shell.Expect(t, prompt+"-42:", timeout)
	shell.Type(t, "hunter2")
	shell.Expect(t, prompt+"-has-7", timeout)
}

// waysToWork checks that a login shell, a sudo shell and piped scripts are all recorded, and that passwords are not. The
// grant is revoked while both shells are open.
func (s fullLab) waysToWork(t *testing.T) {
	id := s.grantRecorded(t, "db1", "10m")
	login := s.rootShell(t, "root@db1")
	sudo := s.rootShell(t, "alice@db1", "sudo", "-i")
	typesPassword(t, login, "login")
	typesPassword(t, sudo, "sudo")
	s.As(t, "alice", "sh", "-c", `echo 'echo script-$((6*7)) >&2; exit 6' | ssh root@db1 bash`).Want(t, 6)
	s.As(t, "alice", "sh", "-c", `echo 'echo piped-$((6*7))' | ssh alice@db1 sudo -n sh`).Want(t, 0)
	prints(t, login, "last-of-login")
	prints(t, sudo, "last-of-sudo")
	s.pim(t, "dave", "revoke", id).Ended(t)
	login.Wait(t, timeout).Refused(t)
	sudo.Wait(t, timeout).Refused(t)

	played := s.awaitPlayed(t, id, 0, "| login-has-7\n", "| sudo-has-7\n", "< echo script-$((6*7))", "! script-42\n",
		"< echo piped-$((6*7))", "| piped-42\n", "| last-of-login-42\n", "| last-of-sudo-42\n", verifiedVerdict+"4 recordings")
	if strings.Contains(played, "hunter2") {
		t.Errorf("the password is recorded:\n%s", played)
	}
	found := s.play(t, "--search", "sudo-has-7", "--since", "1h", "--host", "db1").Answered(t)
	if !strings.Contains(found.Out, "alice on db1 as root") || !strings.Contains(found.Err, "found in 1 of 4 recordings") {
		t.Errorf("the search says:\n%s%s", found.Out, found.Err)
	}
	var line string
	listed := regexp.MustCompile(`alice +recorded +db1 .* bob .*revoked by dave .*2 logins, 2 sudo runs, 4 recordings`)
	if !wait.Poll(timeout, func() bool { // a host reports sudo's commands some seconds later
		line = s.pim(t, "frank", "audit", "grants", "--host", "db1", "--since", "1h").Answered(t).Out
		return listed.MatchString(line)
	}) {
		t.Errorf("audit grants says:\n%s", line)
	}
}

func (s fullLab) recordedWhileCutOff(t *testing.T) {
	id := s.grantRecorded(t, "db1", "10m")
	s.CutTo(t, "db1", "b1")
	defer s.Heal(t, "db1")
	s.ssh(t, "alice", "root@db1", "echo login-$((6*7))").Want(t, 0)
	s.ssh(t, "alice", "alice@db1", "sudo -n sh -c 'echo sudo-$((6*7))'").Want(t, 0)
	if got := s.play(t, id, "--text"); got.Out != "" || strings.Contains(got.Err, verifiedVerdict) {
		t.Errorf("while the host is cut off, play says:\n%s%s", got.Out, got.Err)
	}
	s.Heal(t, "db1")
	s.pim(t, "alice", "cancel", id).Ended(t)
	s.awaitPlayed(t, id, 0, "| login-42\n", "| sudo-42\n", verifiedVerdict+"2 recordings")
}

func (s fullLab) outlivesItsRecorder(t *testing.T) {
	await := func(command string, n int) {
		t.Helper()
		wait.Within(t, fmt.Sprint(n, " of ", command), timeout, func() bool { return len(s.running(t, "db1", command)) == n })
	}
	const terminal = "a terminal and its processes kept running, unrecorded, after the recording ended: "

	id := s.grantRecorded(t, "db1", "10m")
	s.ssh(t, "alice", "root@db1", "tmux new -d sleep 7821").Want(t, 0)
	s.awaitPlayed(t, id, 1, terminal+"sleep, tmux")
	await("sleep 7821", 1)
	s.pim(t, "alice", "cancel", id).Ended(t)

	id = s.grant(t, "erin", "strict@db1", "10m", "bob")
	defer s.pim(t, "erin", "cancel", id)
	s.awaitSuccess(t, "db1", "erin", "sudo -n true")
	shell := s.Begin(t, "erin", "ssh", "-t", "-o", "BatchMode=yes", "root@db1")
	shell.Expect(t, ":~# ", timeout)
	shell.Type(t, "tmux -L open new -d sleep 7822")
	await("sleep 7822", 1)
	s.ssh(t, "erin", "root@db1", "nohup timeout 600 sleep 7824 >/dev/null 2>&1 &").Want(t, 0)
	s.ssh(t, "erin", "root@db1", "tmux -L login new -d sleep 7823").Want(t, 0)
	s.ssh(t, "erin", "erin@db1", "sudo -n tmux -L sudo new -d tail -f /etc/hostname").Want(t, 0)
	s.awaitPlayed(t, id, 1, "after the recording ended: sleep, timeout", terminal+"sleep, tmux", terminal+"tail, tmux")
	await("sleep 7823", 0)
	await("tail -f /etc/hostname", 0)
	await("sleep 7824", 1)
	await("sleep 7822", 1) // its recorder still runs
	shell.Type(t, "exit 0")
	shell.Wait(t, timeout).Want(t, 0)
	await("sleep 7822", 0)
	journal := s.Exec(t, "db1", "journalctl", "-u", "pim-hostd").Want(t, 0).Out
	if n := strings.Count(journal, "ending a session: its role requires recording, and a terminal outlived"); n != 3 {
		t.Errorf("the journal names %d ended sessions, want 3:\n%s", n, journal)
	}
}

// recordedSudoInAnotherGrantsLogin checks that sudo under a recorded role is recorded inside the login of an unrecorded
// one. The login's grant ends first, so the sudo run stays in that grant's unit.
func (s fullLab) recordedSudoInAnotherGrantsLogin(t *testing.T) {
	login := s.grant(t, "alice", "shell@web1", "10m", "bob")
	id := s.grantRecorded(t, "web1", "20m")
	// Plain ssh would offer alice's own key first, which needs no grant.
	got := s.As(t, "alice", "ssh", "-oBatchMode=yes", "-oPubkeyAcceptedAlgorithms=ecdsa-sha2-nistp384-cert-v01@openssh.com", "alice@web1",
		`echo 'echo inner-$((6*7)); cat /proc/self/cgroup' | sudo -n -i`).Want(t, 0)
	if !strings.Contains(got.Out, "/pim-"+login) {
		t.Errorf("the run is not in the unit of %s:\n%s", login, got.Out)
	}
	s.pim(t, "alice", "cancel", login).Ended(t)
	s.pim(t, "alice", "cancel", id).Ended(t)
	s.awaitPlayed(t, id, 0, "| inner-42\n", verifiedVerdict+"1 recording")
	if found := s.play(t, "--search", "inner-42", "--since", "1h", "--host", "web1"); !strings.Contains(found.Out, "alice on web1 as root") {
		t.Errorf("the search says:\n%s%s", found.Out, found.Err)
	}
}

// recordedUntilPowerFails checks that output which has reached the brokers survives a power failure of the host.
// BenchmarkRecording measures how soon it reaches them.
func (s fullLab) recordedUntilPowerFails(t *testing.T) {
	id := s.grantRecorded(t, "db1", "10m")
	prints(t, s.rootShell(t, "root@db1"), "login")
	prints(t, s.rootShell(t, "alice@db1", "sudo", "-i"), "sudo")
	s.awaitPlayed(t, id, 0, "| login-42\n", "| sudo-42\n")
	s.KillMachine(t, "db1")
	s.awaitPlayed(t, id, 0, "| login-42\n", "| sudo-42\n", "not finished")
	s.pim(t, "alice", "cancel", id).Ended(t)
	later := s.grant(t, "alice", "recorded@db1", "10m", "bob")
	defer s.pim(t, "alice", "cancel", later)
	s.Start(t, "db1")
	wait.Within(t, "the command of sudo -i under its own grant, and not the later one", timeout, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "show", id).Out, "sudo ran: /bin/bash")
	})
	wait.Within(t, "play to say where both recordings stop", timeout, func() bool {
		return strings.Count(s.awaitPlayed(t, id, 1, "| login-42\n", "| sudo-42\n"), "== ended: the host shut down or crashed") == 2
	})
}

// smallDisk is a shell script that moves the agent's directory to a small file system of its own, at /mnt.
const smallDisk = `systemctl stop pim-hostd.socket pim-hostd.service
mount -t tmpfs -o size=96m small /mnt; cp -a /var/lib/pim-ssh/host /mnt; mount --bind /mnt/host /var/lib/pim-ssh/host
systemctl start pim-hostd.socket pim-hostd.service`

func (s fullLab) recordedOnAFullDisk(t *testing.T) {
	s.Exec(t, "db1", "sh", "-ec", smallDisk).Want(t, 0)
	id := s.grantRecorded(t, "db1", "10m")
	s.grant(t, "erin", "strict@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "erin", "sudo -n true")
	const ticks = "'while echo tick; do sleep 0.2; done'"
	ways := func(command string) []string {
		return []string{"ssh root@db1 " + command, "ssh -tt root@db1 " + command,
			fmt.Sprintf(`ssh db1 sudo -n sh -c "%s"`, command), fmt.Sprintf(`ssh -tt db1 sudo -n sh -c "%s"`, command)}
	}
	var required []*labtest.Session
	for _, line := range ways(ticks) {
		session := s.Begin(t, "erin", "sh", "-c", line)
		session.Expect(t, "tick", timeout)
		required = append(required, session)
	}

	s.Exec(t, "db1", "sh", "-c", "cat /dev/zero >/mnt/fill").Want(t, 1)
	for _, session := range required {
		if got := session.Wait(t, timeout).Refused(t); !strings.Contains(got.Out, "is full") {
			t.Errorf("a required recording ended without the reason:\n%s", strings.ReplaceAll(got.Out, "tick\r\n", ""))
		}
	}
	for _, line := range ways("'echo works'") {
		if got := s.As(t, "erin", "sh", "-c", line).Refused(t); strings.Contains(got.Out, "works") {
			t.Errorf("%s ran although its recording is required:\n%s", line, got.Out)
		}
		if got := s.As(t, "alice", "sh", "-c", line).Want(t, 0); !strings.Contains(got.Out, "works") {
			t.Errorf("%s did not run on a full disk: %s%s", line, got.Out, got.Err)
		}
	}

	s.Exec(t, "db1", "rm", "/mnt/fill").Want(t, 0)
	s.awaitSuccess(t, "db1", "erin", "sudo -n true")
	s.ssh(t, "alice", "root@db1", "echo room-$((6*7))").Want(t, 0)
	s.pim(t, "alice", "cancel", id).Ended(t)
	s.awaitPlayed(t, id, 1, "| room-42\n", "is full")
}

// withAlicesSSH runs a shell command outside the lab, where git and Ansible are installed. Both are set up to connect
// through alice's ssh on desk. The command must exit with code.
func (s fullLab) withAlicesSSH(t *testing.T, dir, line string, code int) string {
	t.Helper()
	lab := s.Command()
	ssh := filepath.Join(dir, "ssh")
	if err := os.WriteFile(ssh, fmt.Appendf(nil, "#!/bin/sh\nexec '%s' as alice -- ssh \"$@\"\n", lab.Path), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", line)
	cmd.Dir = dir
	cmd.SysProcAttr = lab.SysProcAttr
	cmd.Env = append(lab.Env, "HOME="+dir, "LC_ALL=C.UTF-8", "GIT_SSH="+ssh, "ANSIBLE_SSH_EXECUTABLE="+ssh, "ANSIBLE_SSH_ARGS=-C",
		"ANSIBLE_PIPELINING=1", "ANSIBLE_TIMEOUT=60", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		t.Fatalf("%s: %v, want exit code %d\n%s", line, err, code, out)
	}
	return string(out)
}

func (s fullLab) recordedTools(t *testing.T) {
	s.Put(t, "web1", "/usr/bin/git", 0o755, read(t, "/usr/bin/git"))
	s.Exec(t, "web1", "sh", "-ec", "git init -q --bare -b main /root/repo; cd /usr/bin; ln -s git git-upload-pack; ln -s git git-receive-pack").Want(t, 0)
	s.As(t, "alice", "sh", "-c", "yes content-of-a-file | head -c 5000000 >file").Want(t, 0)
	id := s.grantRecorded(t, "web1", "10m")
	for line, code := range map[string]int{
		"scp file root@web1:by-scp && scp -O root@web1:by-scp back && cmp file back":                     0,
		`printf 'put file by-sftp\nget by-sftp back\n' | sftp -b - root@web1 && cmp file back`:           0,
		"rsync file root@web1:by-rsync && rsync -I root@web1:by-rsync back && cmp file back":             0,
		"rsync --rsync-path 'sudo rsync' file alice@web1:/root/by-sudo && ssh root@web1 test -s by-sudo": 0,

		"scp root@web1:nothing .":                1,
		"echo get nothing | sftp -b - root@web1": 1,
		"rsync root@web1:nothing .":              23,
	} {
		s.As(t, "alice", "sh", "-c", line).Want(t, code)
	}
	dir := t.TempDir()
	s.withAlicesSSH(t, dir, `git init -q -b main one; cd one; echo content-of-a-file >file; git add file
		git -c user.name=alice -c user.email=alice@desk commit -qm first; git push -q root@web1:repo main
		git clone -q root@web1:repo ../two; cmp file ../two/file`, 0)
	s.withAlicesSSH(t, dir, "git clone root@web1:nothing", 128)
	s.withAlicesSSH(t, dir, `ansible all -i web1, -u root -m shell -a 'echo ansible-$((6*7))'`, 0)
	if out := s.withAlicesSSH(t, dir, `ansible all -i web1, -u alice -b -m shell -a 'echo become-$((6*7+$(id -u))); exit 7'`, 2); !strings.Contains(out, "rc=7") {
		t.Errorf("ansible says:\n%s", out)
	}
	s.pim(t, "alice", "cancel", id).Ended(t)
	played := s.awaitPlayed(t, id, 0, "by-scp", "by-sftp", "rsync --server", "by-sudo", "git-receive-pack", "git-upload-pack",
		"ansible-42", "become-42", verifiedVerdict)
	if strings.Contains(played, "content-of-a-file") {
		t.Error("a transfer was copied into its recording")
	}
}

func (s fullLab) recordedUntilTheWindowEnds(t *testing.T) {
	// Retry with longer grants until one lasts long enough for the shell to start on a busy machine.
	for length := 15 * time.Second; length <= 2*timeout; length *= 2 {
		id := s.grant(t, "alice", "recorded@web1", length.String(), "bob")
		shell := s.Begin(t, "alice", "ssh", "-t", "root@web1", "trap '' HUP TERM; echo stays-$((6*7)); sleep 7811")
		got := shell.Wait(t, length+timeout).Refused(t)
		if !strings.Contains(got.Out, "stays-42") {
			continue
		}
		wait.Within(t, "the end of the command", timeout, func() bool { return len(s.running(t, "web1", "sleep 7811")) == 0 })
		s.awaitPlayed(t, id, 0, "| stays-42\n", verifiedVerdict+"1 recording")
		return
	}
	t.Fatal("no login within any window")
}

func (s fullLab) recordedBreakglass(t *testing.T) {
	s.Exec(t, "desk", slices.Concat(custodiansSSH, []string{"-tt", "-i", "/root/custodians/c1", "-i", "/root/custodians/c2",
		"breakglass@web1", "sudo -n sh -c 'echo glass-$((6*7))'"})...).Want(t, 0)
	s.awaitPlayed(t, "e-1@web1", 0, "| glass-42\n", verifiedVerdict)
}
