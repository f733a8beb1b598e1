//go:build root && slow

package compat

import (
	"bytes"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// process is a program that serves until it is stopped.
type process struct {
	cmd *exec.Cmd // nil while it does not run
	log output
}

// output is what a process has printed so far. It may be read while more is printed.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write appends to it.
func (s *output) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

// String is all of it.
func (s *output) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// reset empties it.
func (s *output) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text.Reset()
}

func (p *process) start(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.Stdout = &p.log
	cmd.Stderr = &p.log
	must(t, cmd.Start())
	p.cmd = cmd
}

// stop ends the process by SIGTERM, as systemd does, and waits for it.
func (p *process) stop(t *testing.T) {
	t.Helper()
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	if err := p.cmd.Wait(); err != nil {
		t.Fatalf("%s ended with %v:\n%s", p.cmd.Path, err, &p.log)
	}
	p.cmd = nil
}

// killAfterTest kills the process when the test ends, and logs the end of its output if the test failed.
func (p *process) killAfterTest(t *testing.T, name string) {
	t.Cleanup(func() {
		p.kill()
		if text := p.log.String(); t.Failed() {
			t.Logf("%s, the end of its output:\n%s", name, text[max(0, len(text)-3000):])
		}
	})
}

// kill sends SIGKILL, if the process runs.
func (p *process) kill() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait()
		p.cmd = nil
	}
}

// timeout is how long anything may take on a busy machine. Old releases need much processor time for a long history.
const timeout = 5 * time.Minute

// waitFor waits for a condition.
func waitFor(t *testing.T, what string, holds func() bool) {
	t.Helper()
	wait.Within(t, what, timeout, holds)
}
