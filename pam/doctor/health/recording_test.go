//go:build root

package health

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/agenttest"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

func TestPolicyThatEnablesRecordingTriggersImmediateHostCheck(t *testing.T) {
	h := newWatchedHost(t)
	h.c.Checks = h.script.asChecks()
	w := accessWatch{m: h.Monitor}
	w.poll(t.Context())
	chain := hosttest.NextRevision(h.m.Deployment, func(doc *policy.Document) {
		doc.V = 5
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient("age1" + strings.Repeat("q", 58))}, Keep: statement.Day}
	})
	if err := h.m.AgentDir().PutPolicy(chain); err != nil {
		t.Fatal(err)
	}
	agenttest.Run(h.m, h.Agent)
	h.Reload()
	wait.For(t, "the revision", func() bool { return h.Policy().Recordings != nil })
	w.poll(t.Context())
	w.poll(t.Context())
	if h.script.checks != 2 {
		t.Errorf("%d checks, want one for each revision", h.script.checks)
	}
}

func TestFindingAboutRecordingIsKeptWhileSSHDConfigIsUnreadable(t *testing.T) {
	before := []finding.Finding{finding.New(finding.RecorderOverruled, "sshd", "", ""), finding.New(finding.RecordingSudo, "sudo", "", "")}
	got := stillCounted(before, []finding.Finding{finding.New(finding.SSHDRefuses, "sshd", "", "")})
	if len(got) != 1 || got[0] != before[0] {
		t.Errorf("%+v", got)
	}
}
