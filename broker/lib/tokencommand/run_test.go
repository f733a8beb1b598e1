package tokencommand

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestTokenCommandReceivesTheAudienceAndItsOutputIsTheToken(t *testing.T) {
	token, err := Run(t.Context(), `echo noise >&2; echo " for.$PIM_SSH_AUDIENCE"`, "$(us)")
	if token != "for.$(us)" || err != nil {
		t.Errorf("got %q, %v", token, err)
	}
}

func TestTokenCommandErrorGivesCauseWithoutLeakingStdout(t *testing.T) {
	for command, want := range map[string]string{
		"echo SECRET; echo no credentials >&2; exit 3": "exit status 3: no credentials",
		"true":                  "printed 0 words",
		"echo Bearer SECRET":    "printed 2 words",
		"yes SECRET | cat; cat": "more than 65536 bytes",
	} {
		_, err := Run(t.Context(), command, "us")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: got %v, want %q", command, err, want)
		}
	}
}

func TestTokenCommandOutputIsAcceptedUpToTheSizeLimit(t *testing.T) {
	if token, err := Run(t.Context(), "printf %065536d 0", "us"); len(token) != maxOutput || err != nil {
		t.Errorf("got %d bytes, %v", len(token), err)
	}
}

func TestTokenCommandSucceedsEvenIfItsDaemonKeepsTheOutputOpen(t *testing.T) {
	if token, err := Run(t.Context(), "echo token; while echo >&2; do sleep 1; done &", "us"); token != "token" ||
		err != nil {
		t.Errorf("got %q, %v", token, err)
	}
}

func TestTokenCommandErrorIsOnlyExitStatusIfStderrIsEmpty(t *testing.T) {
	if _, err := Run(t.Context(), "exit 3", "us"); err == nil || !strings.HasSuffix(err.Error(), "exit status 3") {
		t.Errorf("got %q", err)
	}
}

func TestTokenCommandIsStoppedWhenOutputExceedsLimit(t *testing.T) {
	stopped := false
	output := capped{full: func() { stopped = true }}
	for _, size := range []int{maxOutput, 1} {
		output.Write(make([]byte, size))
		if stopped != (size == 1) {
			t.Errorf("after %d bytes, stopped: %v", len(output.data), stopped)
		}
	}
}

func TestTokenCommandIsStoppedWhenItsContextEnds(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Run(ctx, "sleep 1000 | cat", "us"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
