//go:build root

package health

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/agenttest"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

var changedFile = finding.Finding{ID: finding.FileChanged, Where: "/etc/ssh/pim-ssh-ca.pub", Kind: finding.Written}

func (h *watchedHost) takeNextRevision() {
	h.m.T.Helper()
	d := h.m.Deployment
	d.Chain = hosttest.NextRevision(d, func(*policy.Document) {})
	if err := h.TakePolicy(d.Chain.Proof(d.Chain.Ref().Revision)); err != nil {
		h.m.T.Fatal(err)
	}
}

func TestPolicyChangeDuringRepairIsNotReportedAsBypass(t *testing.T) {
	h := newWatchedHost(t)
	h.script.findings = []finding.Finding{changedFile}
	h.c.Checks = h.script.asChecks()
	h.c.Checks.Repair = func(context.Context) error {
		h.script.repairs++
		if h.script.repairs == 1 {
			h.takeNextRevision() // the repaired file is out of date again
		} else {
			h.script.findings = nil
		}
		return nil
	}

	w := accessWatch{m: h.Monitor}
	w.poll(t.Context())
	if found := h.Snapshot().Findings.All; len(found) > 0 {
		t.Errorf("found %v after %d repairs", found, h.script.repairs)
	}
}

func TestBypassIsReportedEvenIfPolicyRevisionsKeepArriving(t *testing.T) {
	const revisions = 20
	h := newWatchedHost(t)
	h.script.findings = []finding.Finding{changedFile}
	h.c.Checks = h.script.asChecks()
	h.c.Checks.Repair = func(context.Context) error {
		h.script.repairs++
		if h.script.repairs < revisions {
			h.takeNextRevision()
		}
		return nil
	}

	w := accessWatch{m: h.Monitor}
	w.poll(t.Context())
	if found := h.Snapshot().Findings.All; len(found) == 0 || h.script.repairs >= revisions {
		t.Errorf("found %v after %d repairs", found, h.script.repairs)
	}
}

func TestChangedFileIsLoggedUnlessARevisionIsBeingApplied(t *testing.T) {
	for _, hasFailed := range []bool{false, true} {
		h := newWatchedHost(t, func(c *agent.Config) { c.ApplyPolicy = func(context.Context) error { return io.EOF } })
		h.script.findings = []finding.Finding{changedFile}
		h.c.Checks = h.script.asChecks()
		h.c.Checks.Repair = func(context.Context) error {
			h.script.findings = nil
			return nil
		}
		h.takeNextRevision()
		if hasFailed {
			agenttest.Run(h.m, h.Agent)
			wait.For(t, "the failure", func() bool { return strings.Contains(h.m.Log.String(), "cannot apply the current policy") })
		}

		w := accessWatch{m: h.Monitor}
		w.poll(t.Context())
		if log := h.m.Log.String(); h.script.findings != nil || strings.Contains(log, "BYPASSED") != hasFailed {
			t.Errorf("applying has failed: %v; found %v:\n%s", hasFailed, h.script.findings, log)
		}
	}
}

func TestAgentIsNotReportedOutOfDateWhileSavingPolicyRevision(t *testing.T) {
	h := newWatchedHost(t)
	h.c.Checks.Rest = func(context.Context) ([]finding.Finding, error) {
		if h.revision() == 1 {
			h.takeNextRevision()
		}
		return []finding.Finding{finding.New(finding.AgentBehind, "agent", "behind", "reload")}, nil
	}
	for _, want := range []bool{false, true} {
		h.doctor.poll(t.Context())
		if got := slices.ContainsFunc(h.assess().checked, func(f finding.Finding) bool { return f.ID == finding.AgentBehind }); got != want {
			t.Errorf("the agent is reported as behind: %v, want %v", got, want)
		}
		h.m.Clock.Pass(checkPause)
	}
}
