package main

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster/transport"
)

// TestSystemdStatusSummarizesBrokerStateInOneLine of what systemctl status shows.
func TestSystemdStatusSummarizesBrokerStateInOneLine(t *testing.T) {
	refused := map[statement.BrokerName]transport.Refusal{"b2": {Why: "refused: b4 is no member"},
		"b1": {Why: "refused: b4 waits"}}
	for name, c := range map[string]struct {
		leader   statement.BrokerName
		refusals map[statement.BrokerName]transport.Refusal
		want     string
	}{
		"it leads":     {"b4", nil, "leads"},
		"it follows":   {"b1", nil, "follows b1"},
		"nobody leads": {"", nil, "no broker leads"},
		"others do not speak to it": {"", refused,
			"no broker leads; b1 says: refused: b4 waits; b2 says: refused: b4 is no member"},
	} {
		if said := statusOf("b4", c.leader, c.refusals); said != c.want {
			t.Errorf("%s: %q, want %q", name, said, c.want)
		}
	}
}

// statusNamesUnlistedKeys lists a wrong CA key for b2 and a wrong log key for b3 in the policy, and checks that the
// cluster's status reports both. The reports must disappear when the right keys are listed again.
func statusNamesUnlistedKeys(t *testing.T, r *testCluster) {
	check := func(edit func(*policy.Document), want map[statement.BrokerName]string) {
		t.Helper()
		proof := r.deployment.SignPolicy(r.deployment.NextPolicy(edit), "dave")
		_, err := r.submit(r.as("dave"), proof)
		r.must(err)
		r.deployment.AdoptPolicy(proof)
		for _, at := range r.names {
			client := r.at(at, "dave")
			r.waitFor("the status at "+string(at)+" names exactly the unlisted keys", func() bool {
				shown, err := client.Cluster(t.Context())
				for _, b := range shown.Brokers {
					if b.Reaches != nil {
						t.Fatalf("%s dialled the other brokers, although nobody asked for links", b.Name)
					}
					if !b.Reachable || !strings.Contains(b.Why, want[b.Name]) || (want[b.Name] == "" && b.Why != "") {
						return false
					}
				}
				return err == nil
			})
		}
	}
	right := r.deployment.Chain.Current().Brokers
	check(func(doc *policy.Document) {
		b2 := doc.Brokers["b2"]
		b3 := doc.Brokers["b3"]
		b2.CA = signtest.Public(brokertest.Key(t))
		b3.Log = signtest.Public(brokertest.Key(t))
		doc.Brokers["b2"] = b2
		doc.Brokers["b3"] = b3
	}, map[statement.BrokerName]string{"b2": "its CA key", "b3": "its log key"})
	check(func(doc *policy.Document) { doc.Brokers = right }, nil)
}
