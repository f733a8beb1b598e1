//go:build root

package ledger

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

// policyWarning returns the text of the warning about a refused revision, or "" if there is none.
func (l *testLedger) policyWarning() string {
	for _, f := range l.Warnings() {
		if f.ID == finding.PolicyRefused {
			return f.What
		}
	}
	return ""
}

func TestCompressedRevisionThatArrivesTwiceCausesNoWarning(t *testing.T) {
	h := newAgingHost(t)
	packed := hosttest.NextRevision(h.d, replaceBroker).Packed(1)[0]
	h.send(watch.Frame{Policy: &packed})
	h.send(watch.Frame{Policy: &packed})
	h.wantRevision(t, 2)
	if warning := h.policyWarning(); warning != "" {
		t.Errorf("there is a warning: %s", warning)
	}
}

func TestTheWarningAboutARefusedRevisionNamesTheCause(t *testing.T) {
	h := newAgingHost(t)
	unauthorised := h.d.SignPolicy(h.d.NextPolicy(replaceBroker), "alice")
	h.d.Chain = hosttest.NextRevision(h.d, replaceBroker)
	third := hosttest.NextRevision(h.d, func(*policy.Document) {}).Proof(3)
	warningAfter := func(p statement.Proof) string {
		h.send(watch.Frame{Policy: &p})
		return h.policyWarning()
	}

	gap := warningAfter(third)
	if !strings.Contains(gap, "revision 2 must come first") {
		t.Errorf("after a gap, the warning is %q", gap)
	}
	cause := warningAfter(unauthorised)
	if cause == gap {
		t.Errorf("after a revision that no steward signed, the warning is still %q", cause)
	}
	if got := warningAfter(third); got != cause {
		t.Errorf("the gap that follows a refused revision changed the warning to %q", got)
	}
}
