package system

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// Attack: a tool of this machine, or what it started, hangs, and the loop with it; or the tool is killed while
// somebody's processes are frozen.
func TestThreat_HangingToolIsKilled(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "said")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := Runner{Timeout: AgentTimeout}.Run(ctx, "/bin/sh", "-c",
			"trap 'echo >"+marker+"; exit 1' TERM; sleep 120 & echo $! >"+marker+".pid; wait")
		ended <- err
	}()
	var text []byte
	wait.For(t, "the tool's child", func() bool {
		text, _ = os.ReadFile(marker + ".pid")
		return len(text) > 0
	})
	cancel()
	if <-ended == nil {
		t.Error("it ended well")
	}
	started, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(started, syscall.SIGKILL); err != nil {
		t.Errorf("what it started was waited for: %v", err)
	}
	if _, err := os.Stat(marker); err != nil {
		t.Errorf("it could not tidy up: %v", err)
	}
}

func TestToolGetsItsInputAndNothingOfOurEnvironment(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "/run/ours")
	runner := Runner{Stdin: []byte("in\n"), Env: []string{"EXTRA=1"}}
	out, err := runner.Run(t.Context(), "/bin/sh", "-c", `cat; echo "$LC_ALL $EXTRA [$NOTIFY_SOCKET]"; echo $((6*7)) >&2; exit 3`)
	var exit *exec.ExitError
	if string(out) != "in\nC 1 []\n" || !errors.As(err, &exit) || exit.ExitCode() != 3 || !strings.Contains(err.Error(), "42") {
		t.Errorf("%q, %v", out, err)
	}
}

func TestToolIsEndedAtItsTimeout(t *testing.T) {
	if _, err := (Runner{Timeout: time.Millisecond}).Run(t.Context(), "sleep", "20"); err == nil {
		t.Error("it ran to its end")
	}
	if out, err := (Runner{Stderr: true}).Run(t.Context(), "/bin/sh", "-c", "echo a >&2"); string(out) != "a\n" {
		t.Errorf("standard error: %q, %v", out, err)
	}
}
