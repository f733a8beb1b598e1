package labtest

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// timeoutOf returns the time limit for a command of the lab program. `up` gets longer, because it may download Debian.
func timeoutOf(verb string) time.Duration {
	if verb == "up" {
		return 20 * time.Minute
	}
	return 3 * time.Minute
}

// Result holds a finished command's output and exit code.
type Result struct {
	Out, Err string
	Code     int // exit code, or 128 + the signal that killed it
	Took     time.Duration
	args     []string
}

// Want stops the test unless the command exited with the given code.
func (r Result) Want(t testing.TB, code int) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("lab %s: exit code %d, want %d\n%s%s", strings.Join(r.args, " "), r.Code, code, r.Out, r.Err)
	}
	return r
}

// Ended stops the test unless pim-ssh cancel or revoke has ended the grant. A host may be cut off, or too busy to
// confirm that within the command's few seconds.
func (r Result) Ended(t testing.TB) Result {
	t.Helper()
	if r.Code == ExitUnconfirmed {
		return r
	}
	return r.Want(t, 0)
}

// Answered stops the test unless pim-ssh audit has written its whole answer, which may be incomplete.
func (r Result) Answered(t testing.TB) Result {
	t.Helper()
	if r.Code == ExitIncomplete {
		return r
	}
	return r.Want(t, 0)
}

// Exit codes of pim-ssh.
const (
	ExitUnconfirmed = 5
	ExitIncomplete  = 8
)

// Refused stops the test if the command succeeded.
func (r Result) Refused(t testing.TB) Result {
	t.Helper()
	if r.Code == 0 {
		t.Fatalf("lab %s: succeeded, want it refused\n%s%s", strings.Join(r.args, " "), r.Out, r.Err)
	}
	return r
}

// run runs the lab program and waits for it to exit. It stops the test if the program exceeds its time limit (see
// timeoutOf).
func (l *Lab) run(t testing.TB, input string, args []string) Result {
	t.Helper()
	cmd := l.Command(args...)
	var out, stderr bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &out
	cmd.Stderr = &stderr

	begun := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	timeout := timeoutOf(args[0])
	timer := time.AfterFunc(timeout, func() { killGroup(cmd) })
	err := cmd.Wait()
	if !timer.Stop() {
		t.Fatalf("lab %s: timed out after %v\n%s%s", strings.Join(args, " "), timeout, &out, &stderr)
	}
	return Result{out.String(), stderr.String(), exitCode(err), time.Since(begun), args}
}

// exitCode converts the error from exec.Cmd.Wait to the exit code that a shell would report.
func exitCode(err error) int {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return 0
	}
	status, _ := exit.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// killGroup kills a command's whole process group.
func killGroup(cmd *exec.Cmd) {
	// If the command has finished and a new process has its pid, kill nothing: the process group with that number may
	// now belong to another test. Labs start so many processes that pids are reused within minutes.
	hasFinished := errors.Is(cmd.Process.Signal(syscall.Signal(0)), os.ErrProcessDone)
	if hasFinished && syscall.Kill(cmd.Process.Pid, 0) == nil {
		return
	}
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
}
