//go:build lab

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// play has frank run pim-ssh audit play with the key that decrypts recordings.
func (s fullLab) play(t testing.TB, args ...string) labtest.Result {
	t.Helper()
	return s.pim(t, "frank", append([]string{"audit", "play", "--identity", "recordings.key"}, args...)...)
}

// awaitPlayed repeats frank's `pim-ssh audit play` for a grant or break-glass session until it exits with code and prints all
// of words. For code 0, only words decide whether the verdict may be incomplete. It returns the stdout and stderr.
func (s fullLab) awaitPlayed(t testing.TB, id string, code int, words ...string) string {
	t.Helper()
	var got labtest.Result
	var lacks []string
	if !wait.Poll(timeout, func() bool {
		got = s.play(t, id, "--text")
		lacks = nil
		for _, want := range words {
			if !strings.Contains(got.Out+got.Err, want) {
				lacks = append(lacks, want)
			}
		}
		isIncomplete := got.Code == labtest.ExitIncomplete
		return (got.Code == code || (code == 0 && isIncomplete)) && lacks == nil
	}) {
		t.Fatalf("play %s: exit code %d, want %d; it lacks %q:\n%.8000s%s", id, got.Code, code, lacks, got.Out, got.Err)
	}
	return got.Out + got.Err
}

// verifiedVerdict is the start of play's verdict on a grant that has ended and whose recordings are complete.
const verifiedVerdict = "== verified: "

// grantRecorded gives alice the role "recorded" on a host, and waits until the host has opened the grant.
func (s fullLab) grantRecorded(t testing.TB, host, length string) string {
	t.Helper()
	id := s.grant(t, "alice", "recorded@"+host, length, "bob")
	s.awaitSuccess(t, host, "root", "journalctl -u pim-hostd | grep 'grant open.*"+id+"'")
	return id
}

// rootShell runs ssh with args as alice, on a terminal, and waits for root's prompt.
func (s fullLab) rootShell(t testing.TB, args ...string) *labtest.Session {
	t.Helper()
	shell := s.Begin(t, "alice", append([]string{"ssh", "-t", "-o", "BatchMode=yes"}, args...)...)
	shell.Expect(t, ":~# ", timeout)
	return shell
}

// prints has a shell print WORD-42, and waits for it. The shell computes the 42, so that the echo of the typed command
// does not match.
func prints(t testing.TB, shell *labtest.Session, word string) {
	t.Helper()
	shell.Type(t, "echo "+word+"-$((6*7))")
	shell.Expect(t, word+"-42", timeout)
}

// recordedWork is a quick check that a terminal, a command and a sudo run are recorded.
// TestEveryKindOfSessionIsRecordedAndFoundByAuditor has the thorough checks.
func (s fullLab) recordedWork(t *testing.T) {
	id := s.grantRecorded(t, "db1", "5m")
	shell := s.rootShell(t, "root@db1")
	prints(t, shell, "terminal")
	shell.Type(t, "exit 3")
	shell.Wait(t, timeout).Want(t, 3)
	s.ssh(t, "alice", "root@db1", "echo command-$((6*7)); exit 4").Want(t, 4)
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "sh", "-c", "echo sudo-$((6*7)); exit 5").Want(t, 5)
	s.pim(t, "alice", "cancel", id).Ended(t)
	s.awaitPlayed(t, id, 0, "| terminal-42\n", "| command-42\n", "| sudo-42\n", verifiedVerdict+"3 recordings")
	s.pim(t, "alice", "audit", "play", id, "--list").Want(t, 3)
}
