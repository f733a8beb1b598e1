package api

import (
	"testing"

	"pim-ssh/broker/statement"
)

func TestVotingBrokersThatCannotReachEachOtherAreListed(t *testing.T) {
	type names = []statement.BrokerName
	for situation, c := range map[string]struct {
		b2   BrokerView
		want string
	}{
		"b2 is down":       {BrokerView{Membership: MembershipVoter}, ""},
		"b2 does not vote": {BrokerView{Membership: MembershipWatching, Reaches: names{"b2"}}, ""},
		"one direction":    {BrokerView{Membership: MembershipVoter, Reaches: names{"b1", "b2"}}, "b1 cannot reach b2 at two"},
		"b2 is also refused": {BrokerView{Membership: MembershipVoter, Reaches: names{"b1", "b2"},
			RefusedBy: map[statement.BrokerName]string{"b1": "another disk"}}, "b2 cannot reach b1 at one, b1 cannot reach b2 at two"},
	} {
		b1 := BrokerView{Name: "b1", Address: "one", Membership: MembershipVoter, Reaches: names{"b1"}}
		c.b2.Name = "b2"
		c.b2.Address = "two"
		if got := (Cluster{Brokers: []BrokerView{b1, c.b2}}).BrokenLinks(); got != c.want {
			t.Errorf("%s: got %q, want %q", situation, got, c.want)
		}
	}
}

func TestClockSkewIsCheckedOnlyForCurrentClusterMembers(t *testing.T) {
	for membership, counts := range map[Membership]bool{
		MembershipVoter: true, MembershipWatching: true, MembershipListed: false, MembershipRemoved: false,
	} {
		err := Cluster{Brokers: []BrokerView{{Membership: membership, ClockAhead: statement.Day}}}.CheckClocks()
		if (err != nil) != counts {
			t.Errorf("%s: %v", membership, err)
		}
	}
}
