package cluster_test

import (
	"testing"
	"time"

	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/clustertest/network"
)

// The followers' answers are held back until the read has begun, and nothing reaches the followers any more. The clock
// is virtual, and all this happens within the leader's lease.
func TestAnswersToEarlierHeartbeatsConfirmNoLeader(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		r.File(leader)
		_ = network.Sleep(t.Context(), time.Second)
		cut := func(requests, answers bool) {
			for _, name := range []statement.BrokerName{"b1", "b2", "b3"} {
				r.Network.Set(leader, name, network.LinkState{Cut: requests})
				r.Network.Set(name, leader, network.LinkState{Cut: answers})
			}
		}
		defer cut(false, false)
		cut(false, true)
		_ = network.Sleep(t.Context(), 150*time.Millisecond)
		time.AfterFunc(10*time.Millisecond, func() { cut(true, false) })
		if r.Node(leader).ReadLinearizableAsLeader(t.Context(), func(*fsm.State) {}) == nil {
			t.Fatal("a leader that reaches nobody shows a state")
		}
	})
}
