//go:build lab && (medium || slow)

package lab

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// This file has more steps of TestOneCommandGrantRunsApprovedCommandAndNothingElse.

// withErrorFile runs a command line of alice's, and appends its error file to its standard error.
func (s commandLab) withErrorFile(t testing.TB, line ...string) labtest.Result {
	t.Helper()
	const script = `PIM_SSH_ERROR_FILE=error "$@"; code=$?; cat error >&2; exit $code`
	return s.As(t, "alice", append([]string{"sh", "-c", script, "sh"}, line...)...)
}

// approveNext approves the request for which run is waiting, and returns its ID.
func (s commandLab) approveNext(t *testing.T, run *labtest.Session) string {
	t.Helper()
	run.Expect(t, "pim-ssh approve", timeout)
	id := s.onlyOpenRequest(t)
	s.approve(t, id, "bob")
	return id
}

func (s commandLab) input(t *testing.T) {
	input := strings.Repeat("größe\t\"$x\" \\ \n", 900)
	input += strings.Repeat("x", statement.MaxCommandInput-len(input))
	s.Put(t, "desk", "/srv/input", 0o644, []byte(input))
	if got := s.run(t, "cat", "--input", "/srv/input").Want(t, 0); got.Out != input {
		t.Errorf("the command read %d bytes that differ from the input", len(got.Out))
	}
	s.run(t, "true", "--input", "/srv/input").Want(t, 0)
	s.desk(t, `printf 'cd /\nexit 4\n' | pim-ssh run postgres@db1 --role quick --why test --input - -- sh -se`).Want(t, 4)

	run := s.begin(t, runLine("strict", "root", "cat >/tmp/written", "--input", "/srv/input")...)
	s.approveNext(t, run)
	run.Wait(t, timeout).Want(t, 0)
	if string(s.Get(t, "db1", "/tmp/written")) != input {
		t.Error("a recorded command wrote something other than its input")
	}

	// With her own ssh, the holder can neither add input nor use it twice.
	s.Put(t, "desk", "/srv/input", 0o644, []byte("approved\n"))
	s.hold(t, "cat", "--input", "/srv/input")
	const own = `printf 'start\nadded\n' | ssh` + ownSSH + "postgres@db1 cat"
	if got := s.desk(t, own).Want(t, 0); got.Out != statement.CommandReady+"approved\n" {
		t.Errorf("output %q", got.Out)
	}
	if got := s.desk(t, own).Want(t, 255); got.Out != statement.CommandReady {
		t.Errorf("the second time, output %q", got.Out)
	}
}

func (s commandLab) backgroundJobs(t *testing.T) {
	for _, text := range []string{"sleep 7003 & echo started", "nohup sleep 7003 >/dev/null 2>&1 & echo started"} {
		got := s.run(t, text).Want(t, 0)
		wantPrinted(t, got, "started pim-ssh: sleep will be stopped")
		s.awaitGone(t, "sleep 7003")
	}
	run := s.begin(t, runLine("strict", "root", "sleep 7004 & echo started")...)
	s.approveNext(t, run)
	wantPrinted(t, run.Wait(t, timeout).Want(t, 0), "sleep will be stopped")
	s.awaitGone(t, "sleep 7004")
	s.wantNothingLeft(t)
}

func (s commandLab) exit255(t *testing.T) {
	got := s.withErrorFile(t, runLine("quick", "postgres", "exit 255")...).Want(t, 255)
	wantPrinted(t, got, `"code":"command-exited","message":"the command itself exited with 255"`)
	wantPrinted(t, got, `"request":"r-`)
	s.pim(t, "alice", "cancel", s.onlyOpenRequest(t)).Ended(t)

	run := s.begin(t, runLine("quick", "postgres", "sleep 7005")...)
	s.awaitRunning(t, "db1", "sleep 7005")
	s.pim(t, "dave", "revoke", s.onlyOpenRequest(t)).Ended(t)
	wantPrinted(t, run.Wait(t, timeout).Want(t, 255), "its grant was revoked")

	wantPrinted(t, s.run(t, "sleep 7006", "--for", "15s").Want(t, 255), "its grant expired")
	s.wantNothingLeft(t)
}

func (s commandLab) failedConnection(t *testing.T) {
	s.desk(t, `touch ~/.ssh/config; cp ~/.ssh/config ~/config`).Want(t, 0)
	t.Cleanup(func() { s.desk(t, "mv ~/config ~/.ssh/config").Want(t, 0) })
	line := runLine("db-admin", "postgres", counted("retried"))
	s.As(t, "alice", runLine("db-admin", "postgres", counted("retried"), "--no-wait")...).Want(t, 125)
	s.approve(t, s.onlyOpenRequest(t), "bob")

	for _, setting := range []string{"ProxyJump 127.0.0.1:9", "LogLevel QUIET\\nPort 9"} {
		s.desk(t, `printf 'Host db1\n`+setting+`\n' | cat - ~/config >~/.ssh/config`).Want(t, 0)
		wantPrinted(t, s.withErrorFile(t, line...).Want(t, 125), `"kind":"unavailable"`)
	}
	s.desk(t, "cp ~/config ~/.ssh/config").Want(t, 0)
	s.As(t, "alice", line...).Want(t, 0)
	s.wantRuns(t, "retried", 1)
	s.wantNothingLeft(t)
}

func (s commandLab) watch(t *testing.T) {
	watch := s.Begin(t, "bob", "pim-ssh", "approve", "--watch")
	watch.Expect(t, "waiting for requests", timeout)
	answer := func(card, keys, result string) {
		t.Helper()
		since := func(words string) func() bool {
			return func() bool {
				_, after, _ := strings.Cut(watch.Output(), card)
				return strings.Contains(after, words)
			}
		}
		wait.Within(t, "the card", timeout, since("[y/N]"))
		watch.Type(t, keys)
		wait.Within(t, result, timeout, since(result))
	}

	// A whole line, and the start of one: Ctrl-V makes the terminal take the newline as a character.
	watch.Type(t, "y\ny\x16")
	skipped := s.begin(t, runLine("db-admin", "postgres", "echo first-one")...)
	answer("first-one", "", "skipped")
	approved := s.begin(t, runLine("db-admin", "postgres", "echo second-one")...)
	answer("second-one", "y", "approved")
	approved.Wait(t, timeout).Want(t, 0)

	s.pim(t, "bob", "deny", s.onlyOpenRequest(t), "--yes").Want(t, 0)
	skipped.Wait(t, timeout).Want(t, 125)
	watch.Type(t, "\x03")
	watch.Wait(t, timeout).Want(t, 130)
}

func (s commandLab) unusualAccounts(t *testing.T) {
	before := strings.TrimSpace(s.host(t, "getent passwd postgres | cut -d: -f6,7"))
	set := func(homeAndShell string) {
		s.host(t, `sed -i '/^postgres:/s,[^:]*:[^:]*$,`+homeAndShell+`,' /etc/passwd`)
	}
	t.Cleanup(func() {
		set(before)
		wait.Within(t, "commands to run again", timeout, func() bool { return s.run(t, "true").Code == 0 })
	})
	set("/dev/null:/bin/sh")
	s.run(t, "true").Want(t, 0)

	set("/:/usr/sbin/nologin")
	s.awaitOutput(t, "nologin", "dave", "host", "show", "db1")
	got := s.As(t, "alice", runLine("db-admin", "postgres", "true", "--no-wait")...).Want(t, 125)
	wantPrinted(t, got, "db1 cannot run this command")
	wantPrinted(t, got, "nologin")
	s.wantNothingLeft(t)
}
