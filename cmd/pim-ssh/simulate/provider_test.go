package simulate

import (
	"os"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

func TestSimulatorGivesExpectedResultsForSSOScenarios(t *testing.T) {
	text, err := os.ReadFile("../../../broker/policyfile/testdata/good/every_field.yaml")
	if err != nil {
		t.Fatal(err)
	}
	doc, err := policyfile.Read("policy.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	doc.Pools = map[statement.PoolName]policy.Pool{"shop": {Names: "shop-*", Labels: map[string]string{"tier": "web"},
		Networks: []string{"10.1.0.0/16"}, Most: 5, Silence: 600, By: "deploy", Instance: "run_id"}}
	scenarios, err := os.ReadFile("testdata/sign_in.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range play(t, doc, string(scenarios)) {
		if wrong := p.Differences(); len(wrong) > 0 {
			t.Errorf("%s: %v; %s", p.Name, wrong, p.Explanation)
		}
	}
}
