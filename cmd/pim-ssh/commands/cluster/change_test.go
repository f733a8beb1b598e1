package cluster

import (
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

func TestRemovingRunningVotingBrokerWarnsOfQuorumRisk(t *testing.T) {
	// Each letter is a voter, in upper case if it is running. The first one is removed.
	for voters, want := range map[string]string{
		"aBC":   "",
		"ABCDE": "",
		"ABC":   "without A, nobody can get new access if one more broker fails (B,C)",
		"ABCDe": "A is running; check that you did not mean one that is not responding: e\n" +
			"without A, nobody can get new access if one more broker fails (B,C,D)",
	} {
		var shown api.Cluster
		for _, name := range voters {
			shown.Brokers = append(shown.Brokers,
				api.BrokerView{Name: statement.BrokerName(name), Membership: api.MembershipVoter, Reachable: name < 'a'})
		}
		if got := strings.Join(removalWarnings(shown, shown.Brokers[0]), "\n"); got != want {
			t.Errorf("%s: got %q, want %q", voters, got, want)
		}
	}
}
