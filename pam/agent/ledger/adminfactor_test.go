//go:build root

package ledger

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

func TestThreat_AHostVerifiesTheMFAOfAdmins(t *testing.T) {
	for name, isAccepted := range map[string]func(*testing.T, *brokertest.Deployment, *hosttest.Machine) bool{
		"a removal": func(t *testing.T, d *brokertest.Deployment, m *hosttest.Machine) bool {
			a := openLedger(m)
			_ = a.takeRemoval(hosttest.SignRemoval(a.enrolment.Identity, d, nil))
			return a.Snapshot().Removed != nil
		},
		"a removal that names the revision before the requirement": func(t *testing.T, d *brokertest.Deployment, m *hosttest.Machine) bool {
			a := openLedger(m)
			_ = a.takeRemoval(hosttest.SignRemoval(a.enrolment.Identity, d, func(r *statement.Removal) { r.Policy = d.Chain.Until(1).Ref() }))
			return a.Snapshot().Removed != nil
		},
		"a restore": func(t *testing.T, d *brokertest.Deployment, m *hosttest.Machine) bool {
			a := openLedger(m)
			_ = a.takeRestore(hosttest.SignRestore(d, nil))
			return !a.Snapshot().Epoch.IsZero()
		},
		"insisting on a restore from before the requirement": func(t *testing.T, d *brokertest.Deployment, m *hosttest.Machine) bool {
			var e storage.Epoch
			e.Proof = hosttest.SignRestore(d, func(r *statement.Restore) { r.Policy = d.Chain.Until(1).Ref(); e.Restore = *r })
			return e.MustBeShown(d.Chain)
		},
		"an unblock": func(t *testing.T, d *brokertest.Deployment, m *hosttest.Machine) bool {
			bob := signtest.Public(d.Keys["bob"])
			block := statement.Block{Head: d.Head(statement.KindBlock, "dave"), Of: "bob", Keys: []statement.Key{bob}, Why: "x"}
			if _, _, err := broker.CheckBlockOnHost(d.Chain, d.Sign(block, "dave"), bob); err != nil {
				t.Errorf("the block: %v", err)
			}
			block.Lift = true
			_, _, err := broker.CheckBlockOnHost(d.Chain, d.Sign(block, "dave"), bob)
			return err == nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := brokertest.New(t, func(doc *policy.Document) { brokertest.AddSecurityKeys(doc, "dave") })
			plain := d.Keys["dave"]
			pin := brokertest.SecurityKey("dave")
			d.AdoptPolicy(d.SignPolicyWith(d.NextPolicy(func(doc *policy.Document) {
				brokertest.RequireAdminFactor(doc, policy.SecurityKey)
				doc.Pins = map[statement.Key][]policy.Pin{signtest.Public(plain): nil, signtest.Public(pin): nil}
			}), pin))
			for how, signer := range map[string]ssh.Signer{"a plain key": plain, "a touch": pin.WithFlags(signtest.Presence), "the PIN": pin} {
				d.Keys["dave"] = pin
				m := hosttest.NewMachine(t, d)
				d.Keys["dave"] = signer
				if got := isAccepted(t, d, m); got != (how == "the PIN") {
					t.Errorf("with %s: accepted: %v", how, got)
				}
			}
		})
	}
}
