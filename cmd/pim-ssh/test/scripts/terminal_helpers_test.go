package scripts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// approveFirst implements "approvefirst USER ID". It starts pim-ssh approve ID on a terminal, has USER approve the
// request while the prompt is waiting, and then answers yes. The first command must fail. Its stderr is in the file
// "stderr.txt".
func (s *script) approveFirst(ts *testscript.TestScript, _ bool, args []string) {
	s.onTerminal(ts, true, []string{"pim-ssh", "approve", args[1]}, "[y/N] ", func(string) string {
		s.as(ts, false, args[:1])
		ts.Check(ts.Exec("pim-ssh", "approve", args[1], "--yes"))
		return "y"
	})
}

// reply implements "[!] reply PROMPT ANSWER COMMAND...". It runs a command on a terminal and types ANSWER at the prompt.
// See onTerminal for where the output goes.
func (s *script) reply(ts *testscript.TestScript, neg bool, args []string) {
	s.onTerminal(ts, neg, args[2:], args[0], func(string) string { return args[1] })
}

// replyAfter implements "[!] replyafter PROMPT ANSWER SHELL-COMMAND COMMAND...". It is like reply, but runs the shell
// command while the prompt is waiting.
func (s *script) replyAfter(ts *testscript.TestScript, neg bool, args []string) {
	s.onTerminal(ts, neg, args[3:], args[0], func(string) string {
		ts.Check(ts.Exec("sh", "-c", args[2]))
		return args[1]
	})
}

// screen implements "screen COLUMNS COMMAND...". It runs a command with its stdout on a terminal of that width, and
// prints what the terminal received. It fails if a line is wider than the terminal.
func (s *script) screen(ts *testscript.TestScript, _ bool, args []string) {
	columns, err := strconv.Atoi(args[0])
	ts.Check(err)
	near, far, err := terminalPair()
	ts.Check(err)
	defer near.Close()
	ts.Check(unix.IoctlSetWinsize(int(far.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: uint16(columns)}))
	cmd := s.command(ts, args[1:], "TZ", "NO_COLOR")
	cmd.Stdout = far
	cmd.Stderr = ts.Stderr()
	ts.Check(cmd.Start())
	far.Close()
	received, _ := io.ReadAll(near) // the read ends with EIO when the command closes the terminal
	shown := strings.ReplaceAll(string(received), "\r\n", "\n")
	io.WriteString(ts.Stdout(), shown)
	ts.Check(cmd.Wait())
	for line := range strings.SplitSeq(colourCodes.ReplaceAllString(shown, ""), "\n") {
		if utf8.RuneCountInString(line) > columns {
			ts.Fatalf("wider than %d columns: %s", columns, line)
		}
	}
}

var colourCodes = regexp.MustCompile("\x1b\\[[0-9;]*m")

// command prepares a program to run as the script's current user. The program also gets the named script variables.
func (s *script) command(ts *testscript.TestScript, args []string, variables ...string) *exec.Cmd {
	program, err := findProgram(ts.Getenv("PATH"), args[0])
	ts.Check(err)
	cmd := exec.Command(program, args[1:]...)
	cmd.Dir = s.work
	for _, name := range append(variables, "PATH", "HOME", "SSH_AUTH_SOCK", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME", "XDG_STATE_HOME",
		crashLogVariable) {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	return cmd
}

// onTerminal runs a command on a terminal and answers one prompt. It writes the terminal's text to the file "terminal",
// stdout to "stdout.txt", and stderr to "stderr.txt". The command must fail if fails is true, and succeed otherwise.
func (s *script) onTerminal(ts *testscript.TestScript, fails bool, args []string, question string,
	answer func(shown string) string) {
	near, far, err := terminalPair()
	ts.Check(err)
	defer near.Close()
	var out, stderr bytes.Buffer
	cmd := s.command(ts, args)
	cmd.Stdin = far
	cmd.Stdout = &out
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	ts.Check(cmd.Start())
	far.Close()
	// Without this timeout, the command would wait forever at an unexpected prompt.
	defer time.AfterFunc(2*time.Minute, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }).Stop()
	shown := answerQuestion(near, question, answer)
	err = cmd.Wait()
	ts.Logf("[terminal]\n%s[stdout]\n%s[stderr]\n%s", shown, out.String(), stderr.String())
	ts.Check(os.WriteFile(filepath.Join(s.work, "terminal"), []byte(shown), 0o600))
	ts.Check(os.WriteFile(filepath.Join(s.work, "stdout.txt"), out.Bytes(), 0o600))
	ts.Check(os.WriteFile(filepath.Join(s.work, "stderr.txt"), stderr.Bytes(), 0o600))
	if (err != nil) != fails {
		ts.Fatalf("%v returned error %v; want failure: %t", args, err, fails)
	}
}

// answerQuestion reads from a terminal until it closes, and returns the text. It types an answer the first time that the
// question appears.
func answerQuestion(near *os.File, question string, answer func(shown string) string) string {
	var shown strings.Builder
	buffer := make([]byte, 4096)
	for answered := false; ; {
		n, err := near.Read(buffer)
		shown.Write(buffer[:n])
		if err != nil {
			return shown.String()
		}
		if !answered && strings.HasSuffix(shown.String(), question) {
			answered = true
			fmt.Fprintln(near, answer(shown.String()))
		}
	}
}

func findProgram(path, program string) (string, error) {
	for _, dir := range filepath.SplitList(path) {
		if found := filepath.Join(dir, program); clitest.Exists(found) {
			return found, nil
		}
	}
	return "", errors.New(program + " is not in $PATH")
}

// terminalPair opens a pseudo-terminal. The test uses the near end, and the command gets the far end.
func terminalPair() (near, far *os.File, err error) {
	near, err = os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		return nil, nil, err
	}
	if err = unix.IoctlSetPointerInt(int(near.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		return nil, nil, err
	}
	n, err := unix.IoctlGetInt(int(near.Fd()), unix.TIOCGPTN)
	if err != nil {
		return nil, nil, err
	}
	far, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	return near, far, err
}
