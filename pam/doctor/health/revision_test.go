//go:build root

package health

import (
	"context"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

// takeSecondRevision sends the agent policy revision 2. Later calls do nothing.
func (h *watchedHost) takeSecondRevision() {
	h.m.T.Helper()
	if h.Snapshot().Chain.Ref().Revision > 1 {
		return
	}
	next := hosttest.NextRevision(h.m.Deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"bob"} })
	if err := h.TakePolicy(next.Proofs()[1]); err != nil {
		h.m.T.Fatal(err)
	}
}

func TestRevisionDuringARepairIsNoBypass(t *testing.T) {
	h := newWatchedHost(t)
	h.script.findings = []finding.Finding{{ID: finding.FileChanged, Where: "/etc/ssh/pim-ssh-ca.pub", Kind: finding.Written}}
	h.c.Checks = h.script.asChecks()
	h.c.Checks.Repair = func(context.Context) error {
		h.script.repairs++
		if h.script.repairs == 1 {
			h.takeSecondRevision() // the repaired file is out of date again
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

func TestFilesOfTheLastRevisionAreNotLoggedAsABypass(t *testing.T) {
	h := newWatchedHost(t, func(c *agent.Config) { c.ApplyPolicy = func(context.Context) error { return nil } })
	h.script.findings = []finding.Finding{{ID: finding.FileChanged, Where: "/etc/ssh/pim-ssh-ca.pub", Kind: finding.Written}}
	h.c.Checks = h.script.asChecks()
	h.c.Checks.Repair = func(context.Context) error {
		h.script.findings = nil
		return nil
	}

	h.takeSecondRevision()
	w := accessWatch{m: h.Monitor}
	w.poll(t.Context())
	if log := h.m.Log.String(); h.script.findings != nil || strings.Contains(log, "BYPASSED") {
		t.Errorf("found %v:\n%s", h.script.findings, log)
	}
}

func TestAgentThatIsSavingARevisionIsNotBehind(t *testing.T) {
	h := newWatchedHost(t)
	h.c.Checks.Rest = func(context.Context) ([]finding.Finding, error) {
		h.takeSecondRevision()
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
