package tokencommand

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestRunReturnsTheTokenForTheAudience(t *testing.T) {
	token, err := Run(t.Context(), `echo noise >&2; echo " for.$PIM_SSH_AUDIENCE"`, "$(us)")
	if token != "for.$(us)" || err != nil {
		t.Errorf("got %q, %v", token, err)
	}
}

func TestRunNamesTheCauseAndNoOutput(t *testing.T) {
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

func TestRunEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Run(ctx, "sleep 1000 | cat", "us"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
