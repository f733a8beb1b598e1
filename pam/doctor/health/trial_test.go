//go:build root

package health

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

func TestObservingHostIsReadyOnlyAfterADryRunOfEnforcementPasses(t *testing.T) {
	h := newWatchedHost(t)
	var refused []finding.Finding
	var failure error
	trials := 0
	w := accessWatch{m: h.Monitor}
	h.c.Checks.Access = func(context.Context) ([]finding.Finding, error) { return nil, nil }
	h.c.Checks.Trial = func(context.Context) ([]finding.Finding, error) {
		trials++
		return slices.Clone(refused), failure
	}
	after := func(pause time.Duration, wantTrials int, want string) {
		t.Helper()
		h.m.Clock.Pass(pause)
		w.poll(t.Context())
		h.doctor.poll(t.Context())
		state := h.State()
		got := "ready"
		if state.Checking {
			got = "checking"
		} else if len(state.Findings) > 0 {
			got = state.Findings[0].ID
		}
		if got != want || trials != wantTrials {
			t.Fatalf("%s after %d trials, want %s after %d: %+v", got, trials, want, wantTrials, state)
		}
	}
	h.observe()
	refused = []finding.Finding{{ID: "sshd_not_included", Where: "sshd", What: "enforce would refuse: no Include"}}
	after(0, 0, "checking")
	after(trialPause, 1, "sshd_not_included")
	after(trialPause, 1, "sshd_not_included") // nothing has changed
	refused = nil
	h.script.fingerprint = "2"
	after(0, 2, "ready")
	failure = errors.New("no unit")
	h.script.fingerprint = "3"
	after(0, 2, "ready") // too soon after the last
	after(trialPause, 3, "enforce_untried")
	after(checkPause, 4, "enforce_untried")
	h.m.Enforce()
	after(checkPause, 4, "ready")
	h.observe()
	after(0, 4, "checking")
}

func TestTheDoctorNoticesAChangeOnAHostWithoutFindings(t *testing.T) {
	h := newWatchedHost(t)
	h.wantReport(statement.Enforcing)
	h.health = []finding.Finding{{ID: "console_closed", Where: "root", Kind: finding.Unfit}}
	h.script.fingerprint = "2"
	h.wantNoReport()
	h.m.Clock.Pass(retryPause)
	h.wantReport(statement.Enforcing, "console_closed")
}
