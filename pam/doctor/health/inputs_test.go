//go:build root

package health

import (
	"context"
	"errors"
	"testing"
	"time"

	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/pam/finding"
)

func TestChecksAreSkippedOnlyWhileTheirInputsAreUnchanged(t *testing.T) {
	h := newWatchedHost(t)
	h.m.Clock.Stop()
	access := accessWatch{m: h.Monitor}
	rest := &scriptedCheck{}
	var inputs string
	var failure error
	h.c.Checks = h.script.asChecks()
	h.c.Checks.Rest = rest.asChecks().Access
	h.c.Checks.Inputs = func(context.Context) (string, error) { return inputs, failure }
	wantAfter := func(pause time.Duration, checks int, why string) {
		t.Helper()
		h.script.checks = 0
		rest.checks = 0
		h.m.Clock.Pass(pause)
		if pause >= checkPause {
			h.compareInputs(t.Context())
		}
		access.poll(t.Context())
		h.doctor.poll(t.Context())
		if h.script.checks != checks || rest.checks != checks {
			t.Errorf("%s: Access ran %d times and Rest %d, want %d", why, h.script.checks, rest.checks, checks)
		}
	}
	inputs = "a"
	wantAfter(0, 1, "the start")
	wantAfter(checkPause, 1, "the first hash")
	wantAfter(checkPause, 0, "the same hash")
	inputs = "b"
	wantAfter(checkPause, 1, "another hash")
	wantAfter(FullRoundEvery-4*checkPause, 0, "before the full round")
	wantAfter(checkPause, 1, "the full round")

	failure = errors.New("timed out")
	wantAfter(checkPause, 1, "no hash")
	wantAfter(checkPause, 1, "no hash again")
	failure = nil

	h.script.findings = bypassFindings
	rest.findings = []finding.Finding{{ID: finding.DiskFull, Kind: finding.Unfit}}
	for range 3 {
		wantAfter(checkPause, 1, "a problem")
	}
	h.script.fingerprint = "2"
	h.script.findings = nil
	rest.findings = nil
	wantAfter(retryPause, 1, "the problem is fixed")
	wantAfter(checkPause, 1, "the hash that the problem had")
	wantAfter(checkPause, 0, "the hash is confirmed")
}

func TestRunningMonitorPollsForChangesToWhatItChecks(t *testing.T) {
	h := newWatchedHost(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	h.c.Publish = func(hoststate.State) {}
	h.c.Clock.After = func(d time.Duration) <-chan time.Time { return time.After(d / 10000) }
	h.c.Checks.Inputs = func(context.Context) (string, error) { cancel(); return "a", nil }
	before := h.fingerprint()
	h.Monitor.Run(ctx)
	if h.fingerprint() == before {
		t.Error("the inputs were not compared")
	}
}
