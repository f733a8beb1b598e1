package inprocess

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
)

func TestRaisingTheRulesSaysHowToContinueAfterARefusedStep(t *testing.T) {
	o := startHostileCluster(t, api.Cluster{Rules: 7})
	o.refuse = func() *api.Problem {
		if len(o.filed) < 2 {
			return nil
		}
		return &api.Problem{Kind: string(broker.Denied), Message: "the grant has expired", Hint: "pim-ssh request operator"}
	}
	out, stderr, code := o.user("dave").Run("cluster", "rules", "11", "--yes")
	if code != 3 || out != "" {
		t.Errorf("exit %d: %s%s", code, out, stderr)
	}
	for _, want := range []string{"reached rules version 9", "pim-ssh cluster rules 11", "try: pim-ssh request operator"} {
		if !strings.Contains(stderr, want) {
			t.Errorf("%q is missing: %s", want, stderr)
		}
	}
}
