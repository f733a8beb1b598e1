//go:build root

package health

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/agenttest"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
)

var bypassFindings = []finding.Finding{{ID: "sshd_not_included", Where: "sshd", What: "sshd does not read our file",
	Next: "write Include", Kind: "other_way"}}

// scriptedCheck is an access check whose results the test sets. It counts its calls.
type scriptedCheck struct {
	fingerprint string
	findings    []finding.Finding
	err         error
	checks      int
	repairs     int
}

func (l *scriptedCheck) asChecks() Checks {
	return Checks{
		Fingerprint: func() string { return l.fingerprint },
		Access:      func(context.Context) ([]finding.Finding, error) { l.checks++; return l.findings, l.err },
	}
}

// watchedHost is an enforcing host with a real agent and a Monitor. The test sets the results of the checks. Nothing
// runs in the background, so the test polls.
type watchedHost struct {
	*Monitor
	*agenttest.Agent
	m        *hosttest.Machine
	script   *scriptedCheck
	health   []finding.Finding // what Checks.Rest finds
	doctor   restWatch
	recorder stateReporter
	reporter *report.Reporter
	seen     int // how many reports the test has already read
}

func newWatchedHost(t *testing.T, edits ...func(*agent.Config)) *watchedHost {
	h := &watchedHost{m: hosttest.NewMachine(t, brokertest.New(t, nil)), script: &scriptedCheck{fingerprint: "1"}}
	h.m.Enforce()
	h.Agent = agenttest.New(h.m, func(l *ledger.Ledger, files *storage.AgentDir) (_ agenttest.Reporter, err error) {
		h.reporter, err = report.New(report.Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files, Clock: h.m.Clock.Clock(), Log: h.m.Log.Logger()})
		return h.reporter, err
	}, edits...)
	h.Monitor = New(Config{Agent: h.Agent, Reports: h.reporter, Changed: clock.NewEvent(), Clock: h.m.Clock.Clock(),
		Log: h.m.Log.Logger(), Version: "0.6.0", Checks: Checks{
			Fingerprint: func() string { return h.script.fingerprint },
			Rest:        func(context.Context) ([]finding.Finding, error) { return slices.Clone(h.health), nil },
		}})
	h.doctor.m = h.Monitor
	h.recorder.m = h.Monitor
	return h
}

// reports polls once, and returns the new reports.
func (h *watchedHost) reports() []statement.Report {
	h.doctor.poll(h.m.T.Context())
	h.recorder.report(h.assess())
	h.reporter.Flush()
	if h.reporter.Stats().Waiting == h.seen {
		return nil
	}
	fresh := h.m.Reports()[h.seen:]
	h.seen += len(fresh)
	return fresh
}

func (h *watchedHost) wantReport(mode statement.Mode, items ...string) {
	h.m.T.Helper()
	got := h.reports()
	if len(got) != 1 || got[0].What != statement.HostReady || got[0].Mode != mode || got[0].Version != "0.6.0" ||
		!slices.EqualFunc(got[0].Items, items, strings.HasPrefix) {
		h.m.T.Fatalf("reported %+v, want %s with %q", got, mode, items)
	}
}

func (h *watchedHost) wantNoReport() {
	h.m.T.Helper()
	if got := h.reports(); len(got) != 0 {
		h.m.T.Fatalf("reported %+v", got)
	}
}

func (h *watchedHost) observe() {
	h.m.T.Helper()
	if err := os.Remove(filepath.Join(h.m.Dir, "enforcing")); err != nil {
		h.m.T.Fatal(err)
	}
}

func TestMonitorRunsWhicheverChecksAreConfigured(t *testing.T) {
	for _, access := range []bool{true, false} {
		h := newWatchedHost(t)
		ran := make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		check := func(context.Context) ([]finding.Finding, error) { close(ran); cancel(); return nil, nil }
		h.c.Publish = func(hoststate.State) {}
		h.c.Checks.Rest = check
		if access {
			h.c.Checks.Access = check
			h.c.Checks.Rest = nil
		}
		h.Monitor.Run(ctx)
		cancel()
		select {
		case <-ran:
		default:
			t.Errorf("access %v: the check did not run", access)
		}
	}
}

func TestMonitorWaitsBetweenChecksForTheRequestedOrDefaultInterval(t *testing.T) {
	var waits []time.Duration
	m := New(Config{Clock: clock.Clock{Boot: func() time.Duration { return 0 },
		After: func(d time.Duration) <-chan time.Time {
			waits = append(waits, d)
			return time.After(0)
		}}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.repeat(ctx, func(context.Context) time.Duration {
		if len(waits) == 0 {
			return time.Hour
		}
		cancel()
		return 0
	})
	if !slices.Equal(waits, []time.Duration{time.Hour, pollPause}) {
		t.Error(waits)
	}
}

func TestHostStateListsBrokersReachableAtLastCheck(t *testing.T) {
	for _, c := range []struct {
		found   finding.Finding
		reaches bool
	}{
		{finding.New(finding.BrokerUnreachable, "b2", "", ""), true},
		{finding.New(finding.BrokerUnreachable, "b1", "", ""), false},
		{finding.New(finding.UplinkDown, "agent", "", ""), false},
	} {
		h := newWatchedHost(t)
		h.c.Checks.Inputs = func(context.Context) (string, error) { return "", nil }
		h.health = []finding.Finding{c.found}
		h.doctor.poll(t.Context())
		if got := h.Monitor.State().Reaches; slices.Contains(got, "b1") != c.reaches {
			t.Errorf("after %v, it reaches %v", c.found, got)
		}
		if pause := h.doctor.nextCheckAt - h.doctor.checkedAt; (pause > checkPause) != c.reaches {
			t.Errorf("after %v, the next check is in %v", c.found, pause)
		}
	}
}
