package inprocess

import (
	"bytes"
	"crypto/ed25519"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// startBrokerOfTwoStewards starts a compromised broker whose revision 2 requires the signatures of both dave and gwen.
func startBrokerOfTwoStewards(t *testing.T) *hostileBroker {
	o := startHostileBroker(t, func(d *deployment) ed25519.PrivateKey { return d.identity })
	var err error
	o.chain, err = o.chain.Advance(o.revise(o.chain, func(doc *policy.Document) {
		doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"dave", "gwen"}}
	}))
	o.must(err)
	return o
}

func TestThreat_BrokerCannotAlterPolicyProposal(t *testing.T) {
	o := startBrokerOfTwoStewards(t)
	gwen := o.user("gwen")
	honest := o.revise(o.chain, func(doc *policy.Document) { doc.Auditors = []statement.Person{"carol"} })
	altered := honest
	altered.Payload = bytes.Replace(honest.Payload, []byte(`"auditors":["carol"]`), []byte(`"auditors":["alice"]`), 1)
	byMallory, err := statement.SignPayload(statement.KindPolicy, honest.Payload, o.signer(o.keys["mallory"]))
	o.must(err)
	elsewhere, err := o.chain.Until(1).Advance(o.revise(o.chain.Until(1), func(*policy.Document) {}))
	o.must(err)
	for what, view := range map[string]api.ProposalView{
		"other bytes under dave's signature": {Proof: altered, By: "dave"},
		"signed by no steward":               {Proof: byMallory, By: "mallory"},
		"a stranger's signature beside":      {Proof: honest.Add(byMallory.Signatures...), By: "dave"},
		"in the name of another steward":     {Proof: honest, By: "gwen"},
		"after another revision 2":           {Proof: o.revise(elsewhere, func(*policy.Document) {}), By: "dave"},
		"a second revision 2":                {Proof: elsewhere.Proofs()[1], By: "dave"},
	} {
		o.proposals = &api.Proposals{Rules: 6, Waiting: &view}
		_, stderr, code := gwen.Run("policy", "approve", view.Proof.Hash().String(), "--yes")
		if code != 3 || !strings.Contains(stderr, "fails verification") || len(o.filed) > 0 {
			t.Errorf("%s: exit %d, %d filed: %s", what, code, len(o.filed), stderr)
		}
	}
	o.proposals = &api.Proposals{Rules: 6, Waiting: &api.ProposalView{Proof: honest, By: "dave"}}
	if _, stderr, code := gwen.Run("policy", "approve", honest.Hash().String(), "--yes"); code != 0 || len(o.filed) != 1 {
		t.Errorf("the honest one: exit %d, %d filed: %s", code, len(o.filed), stderr)
	}
}

// The broker hides dave's proposal from gwen until she has made her own, and then asks each to complete the other's.
func TestThreat_BrokerCannotTrickStewardIntoSigningPolicyFork(t *testing.T) {
	o := startBrokerOfTwoStewards(t)
	o.proposals = &api.Proposals{Rules: 6}
	gwen := o.user("gwen")
	if _, stderr, code := gwen.Run("policy", "renew", "--expires", "30d", "--yes"); code != 0 {
		t.Fatalf("exit %d: %s", code, stderr)
	}
	daves := o.revise(o.chain, func(*policy.Document) {})
	o.proposals = &api.Proposals{Rules: 6, Waiting: &api.ProposalView{Proof: daves, By: "dave"}}
	_, stderr, code := gwen.Run("policy", "approve", daves.Hash().String(), "--yes")
	if code != 7 || !strings.Contains(stderr, "you already signed a different revision 3") || len(o.filed) != 1 {
		t.Errorf("exit %d, %d filed: %s", code, len(o.filed), stderr)
	}
}
