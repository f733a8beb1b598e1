//go:build lab && (medium || slow)

package lab

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// commandRoles is policy YAML with the roles for tests of pim-ssh run. The role quick includes forwarding and sudo,
// which a single command must not get.
const commandRoles = `
roles:
  quick: {hosts: any, accounts: [postgres], eligible: [alice, erin], approvals: none, plain_key: true, longest: 1h,
    permit: [port-forwarding, agent-forwarding], sudo_from: postgres, sudo: [{as: root, commands: [/usr/bin/id -un]}]}
  shell: {hosts: any, accounts: [postgres], eligible: [alice], approvals: none, plain_key: true, longest: 1h}
  strict: {hosts: any, accounts: [root], eligible: [alice], approvals: {count: 1, from: [approvers]}, longest: 1h,
    record: required}
`

// commandLab is a lab in which alice runs single commands on db1.
type commandLab struct{ fullLab }

func newCommandLab(t testing.TB) commandLab {
	t.Helper()
	s := commandLab{fullLab{labtest.Up(t, "--hosts", "1")}}
	s.revise(t, "\nroles:\n", commandRoles)
	return s
}

func TestOneCommandGrantRunsApprovedCommandAndNothingElse(t *testing.T) {
	parallel(t)
	s := newCommandLab(t)
	t.Run("output and exit codes", s.exitCodes)
	t.Run("the grant gives nothing else", s.nothingElse)
	t.Run("input", s.input)
	t.Run("background jobs", s.backgroundJobs)
	t.Run("what 255 means", s.exit255)
	t.Run("a failed connection", s.failedConnection)
	t.Run("approve --watch", s.watch)
	t.Run("unusual accounts", s.unusualAccounts)
	t.Run("a shared connection and a restarted agent", s.runsOnce)
	t.Run("startup files and variables", s.startupFiles)
	t.Run("sudo_from", s.sudoFrom)
	t.Run("Ctrl-C", s.ctrlC)
	t.Run("resuming", s.resuming)
	t.Run("a killed run", s.killedRun)
	t.Run("two identical runs", s.identicalRuns)
	t.Run("recording", s.recording)
	t.Run("100 MB", s.largeOutput)
	t.Run("with the ssh setup", s.withSetup)
	t.Run("ForceCommand", s.forceCommand)
	t.Run("a shell that ignores -c", s.wrappedShell)
	t.Run("observe mode", s.observeMode)
	t.Run("extensions and a dead system", s.windows)
}

func runLine(role, account, text string, flags ...string) []string {
	line := append([]string{"pim-ssh", "run", account + "@db1", "--role", role, "--why", "test"}, flags...)
	return append(line, "--", text)
}

// run has alice use pim-ssh run for a command as postgres, with a role that needs no approval.
func (s commandLab) run(t testing.TB, text string, flags ...string) labtest.Result {
	t.Helper()
	return s.As(t, "alice", runLine("quick", "postgres", text, flags...)...)
}

// begin starts a command of alice's in the background, without a terminal.
func (s commandLab) begin(t testing.TB, line ...string) *labtest.Session {
	t.Helper()
	return s.BeginLab(t, append([]string{"as", "alice", "--"}, line...)...)
}

// beginWithPID is like begin, and writes the command's pid to ~/run.pid.
func (s commandLab) beginWithPID(t testing.TB, line ...string) *labtest.Session {
	t.Helper()
	return s.begin(t, append([]string{"sh", "-c", `echo $$ >~/run.pid; exec "$@"`, "sh"}, line...)...)
}

func (s commandLab) desk(t testing.TB, line string) labtest.Result {
	t.Helper()
	return s.As(t, "alice", "sh", "-c", line)
}

func (s commandLab) host(t testing.TB, line string) string {
	t.Helper()
	return s.Exec(t, "db1", "sh", "-c", line).Want(t, 0).Out
}

// counted returns a shell command that adds a line to a file each time it runs, so that wantRuns can count the runs.
func counted(name string) string { return "echo ran >>/tmp/count-" + name }

func (s commandLab) wantRuns(t testing.TB, name string, want int) {
	t.Helper()
	if got := strings.Count(s.host(t, "cat /tmp/count-"+name+" 2>/dev/null; true"), "\n"); got != want {
		t.Errorf("the command %q ran %d times, want %d", name, got, want)
	}
}

func wantPrinted(t testing.TB, got labtest.Result, words string) {
	t.Helper()
	if !strings.Contains(strings.Join(strings.Fields(got.Out+got.Err), " "), words) {
		t.Errorf("want %q in:\n%s%s", words, got.Out, got.Err)
	}
}

// openRequests returns the IDs of alice's pending requests and active grants.
func (s commandLab) openRequests(t testing.TB) (ids []string) {
	t.Helper()
	for line := range strings.Lines(s.pim(t, "alice", "status", "--json").Want(t, 0).Out) {
		var r struct{ ID, State, Phase string }
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("cannot parse the output of pim-ssh status: %v\n%s", err, line)
		}
		if r.State == "pending" || r.Phase == "active" {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

func (s commandLab) onlyOpenRequest(t testing.TB) string {
	t.Helper()
	ids := s.openRequests(t)
	if len(ids) != 1 {
		t.Fatalf("open requests: %q, want one", ids)
	}
	return ids[0]
}

// wantNothingLeft checks that pim-ssh run has left no request, grant, key or lock file.
func (s commandLab) wantNothingLeft(t testing.TB) {
	t.Helper()
	if ids := s.openRequests(t); len(ids) > 0 {
		t.Errorf("still open: %q", ids)
	}
	if left := s.Exec(t, "desk", "find", "/run/user", "/tmp", "/home/alice", "-path", "*pim-ssh*/run-*").Out; left != "" {
		t.Errorf("left behind:\n%s", left)
	}
}

// heldSSH is a fake ssh. It copies the key and certificate that pim-ssh run gives it to ~/held, and waits for input.
const heldSSH = `#!/bin/sh
for word; do
  case $word in *CertificateFile*) key=$(echo "$word" | sed 's/.*CertificateFile.//; s/"//g; s/-cert.pub$//') ;; esac
done
[ -n "$key" ] || exec /usr/bin/ssh "$@"
cp "$key" "$key-cert.pub" ~/held/ && echo "holding the key of $key in $PPID" >&2
read -r _
`

// ownSSH holds the ssh options with which alice uses the key that the method hold has copied.
const ownSSH = " -F none -i ~/held/key -o IdentitiesOnly=yes -o IdentityAgent=none -o BatchMode=yes "

// hold gets a grant for a command without starting it, so that alice can use its certificate with her own ssh. The grant
// is returned when the test ends.
func (s commandLab) hold(t *testing.T, text string, flags ...string) (grant string) {
	t.Helper()
	s.desk(t, "mkdir -p ~/held").Want(t, 0)
	s.Put(t, "desk", "/home/alice/held/ssh", 0o755, []byte(heldSSH))
	run := s.begin(t, append([]string{"env", "PATH=/home/alice/held:/usr/bin:/bin"}, runLine("quick", "postgres", text, flags...)...)...)
	run.Expect(t, "holding the key", timeout)
	found := regexp.MustCompile(`/run-(g-\w+)/key in (\d+)`).FindStringSubmatch(run.Output())
	if found == nil {
		t.Fatalf("the fake ssh did not print the grant and the pid:\n%s", run.Output())
	}
	t.Cleanup(func() {
		s.As(t, "alice", "sh", "-c", "kill "+found[2]).Want(t, 0)
		run.Wait(t, timeout)
	})
	return found[1]
}

func (s commandLab) exitCodes(t *testing.T) {
	wait.Within(t, "db1 to know the new roles", timeout, func() bool { return s.run(t, "true").Code == 0 })
	for _, c := range []struct {
		text     string
		code     int
		out, err string
	}{
		{"id -un; echo warning >&2", 0, "postgres\n", "warning\n"},
		{"exit 3", 3, "", ""},
		{"exit 125", 126, "", "pim-ssh: the command exited with 125, which is passed on as 126\n"},
		{"kill -TERM $$", 143, "", ""},
	} {
		if got := s.run(t, c.text); got.Code != c.code || got.Out != c.out || got.Err != c.err {
			t.Errorf("%s: exit code %d, output %q, errors %q; want %+v", c.text, got.Code, got.Out, got.Err, c)
		}
	}

	if got := s.desk(t, "{ pim-ssh run postgres@db1 --role quick --why test -- yes; echo $? >&2; } | head -1"); !strings.HasSuffix(got.Err, "141\n") {
		t.Errorf("with a closed pipe, run printed %q; want exit code 141", got.Err)
	}
	s.awaitOutput(t, `"exit":3`, "frank", "audit", "list", "--json")

	wantPrinted(t, s.run(t, "kill -KILL $PPID").Want(t, 255), "may have run")
	s.pim(t, "alice", "cancel", s.onlyOpenRequest(t)).Ended(t)
	wantPrinted(t, s.run(t, counted("refused"), "--json").Want(t, 125), "no JSON")
	s.As(t, "alice", runLine("quick", "root", counted("refused"))...).Want(t, 125)
	s.As(t, "mallory", runLine("quick", "postgres", counted("refused"))...).Want(t, 125)
	s.desk(t, "echo new | pim-ssh run postgres@db1 --role quick --why test -- '"+counted("refused")+"'").Want(t, 125)
	s.wantRuns(t, "refused", 0)
	s.wantNothingLeft(t)
}

func (s commandLab) nothingElse(t *testing.T) {
	grant := s.hold(t, counted("held")+`; tty; echo "input: $(cat)"; echo "variable: $LC_SENT"; find /tmp/ssh-* -type s -user postgres 2>/dev/null; true`)

	// Neither plain ssh nor the ssh-agent has the certificate.
	s.ssh(t, "alice", "postgres@db1", counted("other")).Want(t, 255)
	s.pim(t, "alice", "access", "cert", grant).Refused(t)
	if got := s.desk(t, "ssh-add -L"); strings.Contains(got.Out, "-cert-") {
		t.Errorf("the ssh-agent has a certificate:\n%s", got.Out)
	}

	for _, c := range []struct{ line, says string }{
		{"ssh" + ownSSH + "postgres@db1 '" + counted("other") + "' </dev/null", "this grant is for one command"},
		{"echo '" + counted("other") + "' | ssh" + ownSSH + "postgres@db1", "was not started"},
		{"ssh -tt" + ownSSH + "postgres@db1 </dev/null", "PTY allocation request failed"},
		{"echo 'put /etc/hostname /tmp/count-other' | sftp -b -" + ownSSH + "postgres@db1", "message too long"},
		{"scp" + ownSSH + "/etc/hostname postgres@db1:/tmp/count-other", "message too long"},
		{"scp -O" + ownSSH + "/etc/hostname postgres@db1:/tmp/count-other", "this grant is for one command"},
		{"ssh -W 127.0.0.1:22" + ownSSH + "postgres@db1 </dev/null", "administratively prohibited"},
		{"ssh -N -R 7999:127.0.0.1:22 -o ExitOnForwardFailure=yes" + ownSSH + "postgres@db1", "remote port forwarding failed"},
	} {
		wantPrinted(t, s.desk(t, c.line).Refused(t), c.says)
	}
	s.wantRuns(t, "held", 0)

	got := s.desk(t, `printf 'start\nsecret\n' | LC_SENT=1 ssh -o ForwardAgent="${SSH_AUTH_SOCK:?}" -o SendEnv=LC_SENT`+ownSSH+"postgres@db1 '"+counted("other")+"'")
	if want := statement.CommandReady + "not a tty\ninput: \nvariable: \n"; got.Want(t, 0).Out != want {
		t.Errorf("output %q, want %q", got.Out, want)
	}
	s.wantRuns(t, "held", 1)
	s.wantRuns(t, "other", 0)
}

func (s commandLab) runsOnce(t *testing.T) {
	s.hold(t, counted("once"))
	const shared = "ssh -S ~/held/socket" + ownSSH
	s.desk(t, shared+"-M -N -f postgres@db1 >/dev/null 2>&1").Want(t, 0)
	start := "echo start | " + shared + "postgres@db1 true"
	s.desk(t, start+" & "+start+" & "+start+" & wait")
	s.wantRuns(t, "once", 1)

	for _, before := range []string{"true", "systemctl restart pim-hostd"} {
		s.host(t, before)
		wantPrinted(t, s.desk(t, start).Want(t, 255), "runs only once")
		wantPrinted(t, s.desk(t, "echo start | ssh"+ownSSH+"postgres@db1 true").Want(t, 255), "runs only once")
	}
	s.desk(t, shared+"-O exit postgres@db1").Want(t, 0)
	s.wantRuns(t, "once", 1)
}

func (s commandLab) startupFiles(t *testing.T) {
	home := strings.TrimSpace(s.host(t, "echo ~postgres"))
	for _, name := range []string{".bashrc", ".profile", ".ssh/rc"} {
		s.Put(t, "db1", home+"/"+name, 0o755, []byte(counted("startup")+"\n"))
	}
	t.Cleanup(func() { s.host(t, "cd ~postgres && rm -f .bashrc .profile .ssh/rc .pam_environment") })

	want := fmt.Sprintf("HOME=%s LANG=C.UTF-8 LOGNAME=postgres PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "+
		"PWD=%[1]s SHELL=/bin/sh USER=postgres\n", home)
	if got := s.run(t, "env | sort | xargs").Want(t, 0); got.Out != want {
		t.Errorf("environment %q, want %q", got.Out, want)
	}

	s.Put(t, "db1", home+"/.pam_environment", 0o644, []byte("BASH_ENV="+home+"/.bashrc\n"))
	wantPrinted(t, s.run(t, counted("startup")).Want(t, 125), "remove that file")
	s.wantRuns(t, "startup", 0)

	// As a control, check that the same files do run in an ordinary login.
	shell := s.grant(t, "alice", "shell@db1", "5m")
	s.ssh(t, "alice", "postgres@db1", "true").Want(t, 0)
	s.pim(t, "alice", "cancel", shell).Ended(t)
	s.host(t, "test -s /tmp/count-startup")
}

func (s commandLab) sudoFrom(t *testing.T) {
	const sudo = "sudo -n /usr/bin/id -un"
	t.Run("a command does not get the sudo of another grant", func(t *testing.T) {
		grant := s.grant(t, "alice", "quick@db1", "5m")
		s.ssh(t, "alice", "postgres@db1", sudo).Want(t, 0)
		s.run(t, sudo).Want(t, 1)
		s.pim(t, "alice", "cancel", grant).Ended(t)
	})
	t.Run("another session gets no sudo from a command's grant", func(t *testing.T) {
		s.hold(t, "true")
		s.desk(t, "echo start | ssh"+ownSSH+"postgres@db1 true").Want(t, 0)
		grant := s.grant(t, "alice", "shell@db1", "5m")
		s.ssh(t, "alice", "postgres@db1", sudo).Want(t, 1)
		s.pim(t, "alice", "cancel", grant).Ended(t)
	})
}

func (s commandLab) awaitGone(t testing.TB, words string) {
	t.Helper()
	wait.Within(t, "the end of "+words, timeout, func() bool { return len(s.running(t, "db1", words)) == 0 })
}

func (s commandLab) ctrlC(t *testing.T) {
	run := s.Begin(t, "alice", runLine("quick", "postgres", "trap '' HUP INT TERM; sleep 7801")...)
	s.awaitRunning(t, "db1", "sleep 7801")
	run.Type(t, "\x03")
	run.Wait(t, timeout).Want(t, 130)
	s.awaitGone(t, "sleep 7801")
	s.wantNothingLeft(t)

	run = s.Begin(t, "alice", runLine("db-admin", "postgres", "true")...)
	run.Expect(t, "pim-ssh approve", timeout)
	run.Type(t, "\x03")
	run.Wait(t, timeout).Want(t, 130)
	s.wantNothingLeft(t)

	// ssh can exit on Ctrl-C before pim-ssh has seen the signal. pim-ssh removes the key once ssh has exited.
	run = s.beginWithPID(t, runLine("quick", "postgres", "sleep 7807")...)
	s.awaitRunning(t, "db1", "sleep 7807")
	s.desk(t, `run=$(cat ~/run.pid); key=$(echo /run/user/$(id -u)/pim-ssh/run-g-*/key)
		test -e "$key" && pkill -INT -P $run -x ssh || exit
		while test -e "$key"; do :; done
		kill -INT $run`).Want(t, 0)
	run.Wait(t, timeout).Want(t, 130)
	s.awaitGone(t, "sleep 7807")
	s.wantNothingLeft(t)

	// A closed terminal has the same result as Ctrl-C.
	run = s.beginWithPID(t, runLine("quick", "postgres", "sleep 7808")...)
	s.awaitRunning(t, "db1", "sleep 7808")
	s.desk(t, "kill -HUP $(cat ~/run.pid)").Want(t, 0)
	run.Wait(t, timeout).Want(t, 130)
	s.awaitGone(t, "sleep 7808")
	s.wantNothingLeft(t)
}

func (s commandLab) resuming(t *testing.T) {
	run := func(account, text string, flags ...string) labtest.Result {
		return s.As(t, "alice", runLine("db-admin", account, text, flags...)...)
	}
	wantPrinted(t, run("postgres", counted("resumed"), "--timeout", "1s").Want(t, 125), "repeat this command")
	s.approve(t, s.onlyOpenRequest(t), "bob")

	// A different command text or account needs its own approval.
	run("postgres", counted("resumed")+" ", "--no-wait").Want(t, 125)
	s.pim(t, "alice", "run", "root@db1", "--why", "test", "--no-wait", "--", counted("resumed")).Want(t, 125)
	s.wantRuns(t, "resumed", 0)

	wantPrinted(t, run("postgres", counted("resumed")).Want(t, 0), "resuming")
	s.wantRuns(t, "resumed", 1)
	others := s.openRequests(t)
	if len(others) != 2 {
		t.Errorf("open requests: %q, want two", others)
	}
	for _, id := range others {
		s.pim(t, "alice", "cancel", id).Ended(t)
	}
}

func (s commandLab) killedRun(t *testing.T) {
	line := runLine("db-admin", "postgres", counted("killed")+"; sleep 7802")
	kill := func() { s.desk(t, "kill -KILL $(cat ~/run.pid)").Want(t, 0) }
	begin := func() *labtest.Session { return s.beginWithPID(t, line...) }

	begin().Expect(t, "pim-ssh approve", timeout)
	kill()
	begin().Expect(t, "resuming", timeout)
	s.approve(t, s.onlyOpenRequest(t), "bob")
	s.awaitRunning(t, "db1", "sleep 7802")
	kill()
	wantPrinted(t, s.As(t, "alice", line...).Want(t, 255), "runs only once")
	s.pim(t, "alice", "cancel", s.onlyOpenRequest(t)).Ended(t) // the second call has left the command running
	s.awaitGone(t, "sleep 7802")
	s.wantRuns(t, "killed", 1)

	// If the next call cannot even log in, it must still warn that the command may have run.
	line = runLine("quick", "postgres", "sleep 7803")
	begin()
	s.awaitRunning(t, "db1", "sleep 7803")
	kill()
	s.host(t, "touch ~postgres/.pam_environment")
	t.Cleanup(func() { s.host(t, "rm ~postgres/.pam_environment") })
	for range 2 {
		wantPrinted(t, s.As(t, "alice", line...).Want(t, 255), "may have run")
	}
	s.pim(t, "alice", "cancel", s.onlyOpenRequest(t)).Ended(t)
	s.wantNothingLeft(t)
}

func (s commandLab) identicalRuns(t *testing.T) {
	text := counted("twice") + "; echo started; until [ -e /tmp/continue ]; do sleep 0.1; done"
	first := s.begin(t, runLine("quick", "postgres", text)...)
	first.Expect(t, "started", timeout)
	second := s.begin(t, runLine("quick", "postgres", text)...)
	second.Expect(t, "waiting for another run", timeout)
	s.run(t, text, "--no-wait").Want(t, 125)

	s.host(t, "touch /tmp/continue")
	first.Wait(t, timeout).Want(t, 0)
	second.Wait(t, timeout).Want(t, 0)
	s.wantRuns(t, "twice", 2)
	s.wantNothingLeft(t)
}

func (s commandLab) recording(t *testing.T) {
	for _, role := range []string{"recorded", "strict"} {
		run := s.begin(t, runLine(role, "root", `echo "answer-$((6 * 7))$(cat)"; exit 3`)...)
		run.Expect(t, "pim-ssh approve", timeout)
		id := s.onlyOpenRequest(t)
		s.approve(t, id, "bob")
		wantPrinted(t, run.Wait(t, timeout).Want(t, 3), "answer-42")

		play := []string{"audit", "play", grantOf(id), "--identity", "recordings.key", "--text"}
		wantPrinted(t, s.awaitOutput(t, "verified: ", "frank", play...).Want(t, 0), "answer-42")
	}
}

func (s commandLab) largeOutput(t *testing.T) {
	want := s.host(t, "head -c 100000000 /dev/urandom >/var/tmp/large; chmod 644 /var/tmp/large; cksum </var/tmp/large")
	t.Cleanup(func() { s.host(t, "rm /var/tmp/large") })
	line := append([]string{"bash", "-o", "pipefail", "-c", `"$@" | cksum`, "sh"}, runLine("quick", "postgres", "cat /var/tmp/large")...)
	if got := s.As(t, "alice", line...).Want(t, 0); got.Out != want {
		t.Errorf("checksum %q, want %q", got.Out, want)
	}
}

func (s commandLab) withSetup(t *testing.T) {
	s.pim(t, "erin", "login", "--setup").Want(t, 0)
	s.As(t, "erin", "sh", "-c", `printf 'Host *\nForkAfterAuthentication yes\nRequestTTY force\nControlMaster auto\n`+
		`ControlPath ~/socket\nControlPersist 1m\nIgnoreUnknown UseKeychain\nUseKeychain yes\n' >>~/.ssh/config`).Want(t, 0)
	if got := s.As(t, "erin", "pim-ssh", "run", "postgres@db1", "--why", "test", "--", "id", "-un").Want(t, 0); got.Out+got.Err != "postgres\n" {
		t.Errorf("output %q, errors %q", got.Out, got.Err)
	}

	// An alias gives the account. ssh runs pim-ssh's hooks, which must leave the error file alone.
	s.As(t, "erin", "sh", "-ec", `printf 'Host prod\nHostName db1\nUser postgres\n' >>~/.ssh/config; sed -i '/^Fork/d' ~/.ssh/config
		PIM_SSH_ERROR_FILE=error pim-ssh run prod --why test -- 'id -un; sleep 1' | { read -r account; test "$account" = postgres -a ! -s error; }`).Want(t, 0)
}

func (s commandLab) forceCommand(t *testing.T) {
	findings := func() string {
		var host struct {
			Ready json.RawMessage
			Count json.RawMessage `json:"finding_count"`
		}
		if err := json.Unmarshal([]byte(s.pim(t, "dave", "host", "list", "--json").Want(t, 0).Out), &host); err != nil || host.Ready == nil {
			t.Fatalf("host list: %+v, %v", host, err)
		}
		// The test's own changes to the host, and its many requests, do raise alerts.
		alerts := slices.DeleteFunc(strings.Split(s.pim(t, "dave", "alerts").Out, "\n"), func(line string) bool {
			return !strings.HasPrefix(line, "a-") || strings.Contains(line, "residue") || strings.Contains(line, "many_activations")
		})
		return fmt.Sprintf("ready %s, findings %s, alerts %q", host.Ready, host.Count, alerts)
	}
	before := findings()

	const file = "/etc/ssh/sshd_config.d/zz-force.conf"
	reload := func(change string) {
		s.host(t, change+" && systemctl reload ssh")
		s.AwaitSSHD(t, "db1")
	}
	reload(`printf 'Match User postgres\nForceCommand eval "$SSH_ORIGINAL_COMMAND"\n' >` + file)
	t.Cleanup(func() {
		reload("rm " + file)
		wait.Within(t, "commands to run again", timeout, func() bool { return s.run(t, "true").Code == 0 })
	})

	wait.Within(t, "the host to refuse", timeout, func() bool {
		return strings.Contains(s.run(t, counted("forced")).Want(t, 125).Err, "ForceCommand")
	})
	s.hold(t, counted("forced"))
	s.desk(t, "ssh"+ownSSH+"postgres@db1 '"+counted("forced")+"'").Refused(t)
	s.wantRuns(t, "forced", 0)
	if after := findings(); after != before {
		t.Errorf("findings and alerts changed from\n%s\nto\n%s", before, after)
	}
}

// wrappedShell changes the shell while the agent is down and has lost its findings, as during a reboot.
func (s commandLab) wrappedShell(t *testing.T) {
	s.hold(t, "true")
	s.Put(t, "db1", "/usr/local/bin/logged-shell", 0o755, []byte("#!/bin/sh\nexec /bin/bash\n"))
	setShell := func(shell string) {
		s.host(t, "systemctl stop pim-hostd.socket pim-hostd; rm -f /run/pim-ssh/holes.json; "+
			"sed -i '/^postgres:/s,[^:]*$,"+shell+",' /etc/passwd; systemctl start pim-hostd.socket pim-hostd")
	}
	setShell("/usr/local/bin/logged-shell")
	t.Cleanup(func() {
		setShell("/bin/bash")
		wait.Within(t, "commands to run again", timeout, func() bool { return s.run(t, "id -u").Code == 0 })
	})

	wait.Within(t, "the host to name the shell", timeout, func() bool {
		got := s.desk(t, "echo '"+counted("wrapped")+"' | ssh"+ownSSH+"postgres@db1")
		return got.Code == 0 || strings.Contains(got.Err, "logged-shell")
	})
	s.wantRuns(t, "wrapped", 0)
}

func (s commandLab) observeMode(t *testing.T) {
	s.hold(t, counted("observed"))
	s.host(t, "pim-hostd observe")
	t.Cleanup(func() {
		s.host(t, "pim-hostd enforce")
		wait.Within(t, "commands to run again", timeout, func() bool { return s.run(t, "id").Code == 0 })
	})

	s.desk(t, "echo start | ssh"+ownSSH+"postgres@db1 true").Want(t, 255)
	wait.Within(t, "the brokers to refuse", timeout, func() bool {
		return strings.Contains(s.run(t, counted("observed")+" ").Want(t, 125).Err, "db1 is in observe mode")
	})
	s.wantRuns(t, "observed", 0)
}

// windows checks that a shell and a single command each end with their own grant, even though a longer grant of the same
// role is open.
func (s commandLab) windows(t *testing.T) {
	const ignoring = "trap '' HUP TERM; sleep "
	long := s.begin(t, runLine("quick", "postgres", ignoring+"7804", "--for", "10m")...)
	s.awaitRunning(t, "db1", "sleep 7804")
	wantPrinted(t, s.pim(t, "alice", "extend", s.onlyOpenRequest(t), "--for", "20m", "--why", "test").Refused(t), "one command")

	s.grant(t, "alice", "quick@db1", "1m")
	s.begin(t, sshLine("postgres@db1", ignoring+"7805")...)
	s.awaitRunning(t, "db1", "sleep 7805")
	short := s.begin(t, runLine("quick", "postgres", ignoring+"7806", "--for", "1m")...)
	s.awaitRunning(t, "db1", "sleep 7806")
	s.grant(t, "alice", "quick@db1", "10m")

	s.Kill(t, "b1")
	s.Kill(t, "db1")
	for _, pid := range s.running(t, "db1", "/usr/lib/pim-ssh/pim-record command") {
		_ = syscall.Kill(pid, syscall.SIGKILL) // the launcher exits once its recorder is gone
	}
	s.awaitRunning(t, "db1", "sleep 7806")
	wait.Within(t, "the short windows to end", 2*timeout, func() bool {
		return len(s.running(t, "db1", "sleep 7805"))+len(s.running(t, "db1", "sleep 7806")) == 0
	})
	short.Wait(t, 2*timeout).Want(t, 255)
	s.awaitRunning(t, "db1", "sleep 7804")
	long.End()
}
