package policyedit

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/hostview"
)

func TestBrokersTooOldForPolicyVersionAreListed(t *testing.T) {
	current := api.BrokerView{Name: "b1", Reachable: true, Rules: 6, Version: "0.3.0"}
	old := api.BrokerView{Name: "b2", Reachable: true, Rules: 5, Version: "0.2.0"}
	raise := obstacle{"the cluster still runs in the mode of an older release",
		"ask an operator to finish the upgrade with: pim-ssh cluster rules 6"}
	for name, c := range map[string]struct {
		cluster api.Cluster
		want    []obstacle
	}{
		"one is down":       {api.Cluster{Rules: 6, Brokers: []api.BrokerView{current, {Name: "b2"}}}, nil},
		"the rules are old": {api.Cluster{Rules: 5, Brokers: []api.BrokerView{current}}, []obstacle{raise}},
		"one is not upgraded": {api.Cluster{Rules: 5, Brokers: []api.BrokerView{current, old}},
			[]obstacle{{"1 broker cannot read it: b2 (0.2.0)", "upgrade pim-ssh-broker on those brokers"}, raise}},
	} {
		if got := brokerObstacles(c.cluster, policy.RulesFor(5)); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestLongListOfHostsTooOldForPolicyVersionIsTruncated(t *testing.T) {
	seen := []hostview.Host{{Name: "new", PolicyVersion: 5}}
	for i := range 9000 {
		name := statement.HostName(fmt.Sprint("h", i))
		seen = append(seen, hostview.Host{Name: name, Version: "0.2.0", PolicyVersion: 4})
	}
	got := hostObstacles(seen, 5)
	if len(got) != 1 || len(got[0].what) > 500 ||
		!strings.HasPrefix(got[0].what, "9000 hosts cannot read it: h0 (0.2.0)") ||
		!strings.HasSuffix(got[0].what, "and 8980 more") {
		t.Errorf("%.600q", got)
	}
}

func TestFirstSupportingReleaseIsKnownForEveryRecentPolicyVersion(t *testing.T) {
	for version := pinsVersion; version <= policy.Version; version++ {
		if firstRelease[version] == "" {
			t.Errorf("version %d has no release", version)
		}
	}
}
