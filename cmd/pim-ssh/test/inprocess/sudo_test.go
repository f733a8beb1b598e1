//go:build root

package inprocess

import (
	"crypto/rand"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/commands"
	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/pam/module/wire"
)

// sudoWithAnswers runs pim-ssh sudo against a fake agent that gives these answers in order, and returns the questions
// that the agent received. No answer may allow the command, because the test process would then exec sudo.
func sudoWithAnswers(t *testing.T, answers []wire.Answer,
	args ...string) (asked []wire.Question, stderr string, code int) {
	t.Helper()
	dir, err := os.MkdirTemp("", "pim") // t.TempDir can be too long for a socket's path
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "ask.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer l.Close()
		for _, answer := range answers {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if q, err := wire.ReadQuestion(conn); err == nil {
				asked = append(asked, q)
				_ = wire.WriteAnswer(conn, answer)
			}
			conn.Close()
		}
	}()
	stderr, code = runSudo(t, path, args...)
	l.Close()
	<-done
	return asked, stderr, code
}

func runSudo(t *testing.T, agent string, args ...string) (stderr string, code int) {
	t.Helper()
	s := &clitest.User{T: t, Dir: t.TempDir()}
	out := s.OutputFile()
	messages := s.OutputFile()
	defer out.Close()
	defer messages.Close()
	code = commands.Run(&cli.Env{Stdout: out, Stderr: messages, Getenv: os.Getenv, Now: time.Now, Random: rand.Reader, UID: 0,
		HostAgent: agent}, append([]string{"sudo"}, args...))
	return s.ReadAndRemove(messages), code
}

func TestSudoSubcommandSendsItsArgumentsToTheAgentAndPrintsItsRefusal(t *testing.T) {
	no := wire.Answer{Text: "pim-ssh: no role that you may ask for lets you run that as root on db1; try: pim-ssh " +
		"roles, on your workstation"}
	asked, stderr, code := sudoWithAnswers(t, []wire.Answer{no}, "-u", "postgres", "--why", "INC-42", "--role",
		"db-admin",
		"--for", "1h30m", "env", "-u", "A B", "true")
	want := []wire.Question{&wire.Ask{User: "root", As: "postgres", Command: "/usr/bin/env -u 'A B' true",
		Role: "db-admin", For: "5400", Why: "INC-42"}}
	if diff := cmp.Diff(want, asked); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if want := "pim-ssh: no role that you may ask for lets you run that as root on db1\n  try: pim-ssh roles, on " +
		"your workstation\n"; code != 3 || stderr != want {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
}

// pim-ssh sudo repeats its question with the code, prints once why a grant starts nothing, and waits on while the agent
// restarts.
func TestSudoSubcommandWaitsForItsRequestToBeGranted(t *testing.T) {
	stale := wire.Answer{Text: "pim-ssh: this host is cut \x1b[2Joff"}
	asked, stderr, code := sudoWithAnswers(t, []wire.Answer{{Seconds: 600, Text: "k7m29qxt db-admin"}, {}, stale,
		stale},
		"--timeout", "5s", "true")
	if len(asked) != 4 || asked[0].(*wire.Ask).Code != "" || asked[3].(*wire.Ask).Code != "k7m29qxt" {
		t.Errorf("asked %v", asked)
	}
	if !strings.HasPrefix(stderr,
		"the role db-admin allows this; to request the whole role,\nrun this on your workstation within 10m: pim-ssh confirm k7m2-9qxt\nwaiting …\n") ||
		strings.Count(stderr, "this host is cut") != 1 || strings.Contains(stderr, "\x1b") {
		t.Errorf("stderr:\n%s", stderr)
	}
	if code != 5 || !strings.Contains(stderr, "timed out waiting for an approver to answer your request") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
}

// Another account listens at the path of the agent.
func TestThreat_SudoCommandRefusesAgentNotRunningAsRoot(t *testing.T) {
	dir, err := os.MkdirTemp("", "pim")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	listening := make(chan net.Listener)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		const mallory = 61003
		if _, _, errno := syscall.RawSyscall(syscall.SYS_SETRESUID, mallory, mallory, mallory); errno != 0 {
			t.Error(errno)
		}
		l, err := net.Listen("unix", filepath.Join(dir, "ask.sock"))
		if err != nil {
			t.Error(err)
		}
		listening <- l
	}()
	l := <-listening
	if l == nil {
		return
	}
	defer l.Close()
	if stderr, code := runSudo(t, filepath.Join(dir, "ask.sock"), "true"); code != 69 ||
		!strings.Contains(stderr, "runs as uid 61003, not as root") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if question, err := wire.ReadQuestion(conn); err == nil {
		t.Errorf("the impostor was sent %+v", question)
	}
}
