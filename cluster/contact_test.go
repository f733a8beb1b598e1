package cluster_test

import (
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/clustertest/network"
)

// b2 is added while it asks the others why it is no member. b3 has not been added yet, and refuses it.
func TestNewBrokerStopsReportingAPeersRefusalOnceBothAreMembers(t *testing.T) {
	clustertest.WithCluster(t, 1, clustertest.Setup{Spares: 1}, func(t *testing.T, r *clustertest.Cluster) {
		r.File(r.Leader())
		r.ListInPolicy("b2")
		r.ListInPolicy("b3")
		disk3 := r.Join("b3")
		r.Network.Set("b2", "b3", network.LinkState{Cut: true})
		r.Pass(1500 * time.Millisecond) // the leader adds members every 2 s, and b2 dials b3 for 1 s
		disk2 := r.Join("b2")
		r.ChangeMember(statement.AddBroker, "b2", disk2, false)
		r.WaitFor("b2 knows that it is a member", func() bool { return len(r.Node("b2").Seats()) == 2 })
		r.Network.Set("b2", "b3", network.LinkState{})
		r.WaitFor("b3 refuses b2", func() bool { return len(r.Node("b2").Refusals()) > 0 })

		r.ChangeMember(statement.AddBroker, "b3", disk3, false)
		r.WaitForMembers("b1", clustertest.MemberID("b2", disk2), clustertest.MemberID("b3", disk3))
		r.Pass(2 * time.Second)
		if refusals := r.Node("b2").Refusals(); len(refusals) > 0 {
			t.Errorf("both are members, and b2 still reports: %v", refusals)
		}
	})
}
