package blocklist

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

func TestPasskeyBlockSurvivesRebootAndDoesNotAffectSudo(t *testing.T) {
	h := newHost(t)
	h.revise(func(doc *policy.Document) {
		doc.V = 5
		brokertest.AddPasskeys(doc, "bob")
	})
	h.bob = brokertest.Passkey("bob").Key()
	if !h.take(h.sign("dave", false, 0)) {
		t.Fatal("the passkey is not blocked")
	}
	if _, _, found := h.newestMoment(h.Chain, "bob"); found {
		t.Error("bob's logins count as a thief's")
	}
	h.reboot()
	h.wantFindings()
	if !h.listsBob() || h.take(h.sign("carol", true, 1)) {
		t.Error("want a block after the reboot, and none after the lift")
	}
}
