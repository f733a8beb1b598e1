//go:build root

package follow

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

func TestOnlyAWiderRoleByLabelReachesAHostNewly(t *testing.T) {
	for _, byLabel := range []bool{true, false} {
		d := brokertest.New(t, func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.ByLabel = byLabel
			doc.Roles["db-admin"] = role
		})
		before := d.Chain
		d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.Hosts = policy.Selector{Any: true}
			doc.Roles["db-admin"] = role
		}), "dave"))
		for tier, want := range map[string]bool{"web": byLabel, "db": false} {
			host := broker.Host{Name: "h1", Labels: map[string]string{"tier": tier}}
			if got := newlyReached(before, d.Chain, host); got != want {
				t.Errorf("by_label %v, tier %s: newly reached: %v", byLabel, tier, got)
			}
		}
	}
}
