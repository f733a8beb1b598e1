package clustertest

import (
	"testing"
	"time"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/clustertest/network"
)

// TestLeaderReadIsNeverOlderThanEarlierFollowerRead gives the leader a slow disk: what is committed, a follower applies
// before it does.
func TestLeaderReadIsNeverOlderThanEarlierFollowerRead(t *testing.T) {
	WithCluster(t, 3, Setup{}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		follower := c.Followers()[0]
		_, before := c.State(follower)
		c.brokers[leader].setDiskFaults(diskFaults{stall: 300 * time.Millisecond})
		filed := make(chan struct{})
		go func() {
			defer close(filed)
			c.FileAnywhere()
		}()
		shown := uint64(0)
		c.WaitFor("the follower has more", func() bool {
			if err := c.Node(follower).ReadStale(func(s *fsm.State) { shown = s.Index() }); err != nil {
				t.Fatal(err)
			}
			return shown > before
		})
		if _, now := c.State(follower); now <= before {
			t.Fatalf("the follower shows %d events again", now)
		}
		if _, now := c.State(leader); now <= before {
			t.Errorf("the leader shows %d events, a follower has shown %d", now, shown)
		}
		c.brokers[leader].setDiskFaults(diskFaults{})
		<-filed
	})
}

// TestLaggingBrokerNeededForQuorumCatchesUpBySnapshot: one broker is down, and of the two that are left one has to be
// sent so much before it can vote for anything that the other has forgotten its log.
func TestLaggingBrokerNeededForQuorumCatchesUpBySnapshot(t *testing.T) {
	WithCluster(t, 3, Setup{Snapshots: 4, Trailing: 10}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		others := c.Followers()
		down := others[0]
		behind := others[1]
		c.brokers[behind].Kill(false)
		for range 30 {
			c.FileAnywhere()
			_ = network.Sleep(t.Context(), 300*time.Millisecond) // long enough for snapshots
		}
		_, want := c.State(leader)
		c.brokers[down].Kill(false)
		c.brokers[leader].Kill(false)
		c.Start(leader, behind)
		c.WaitFor("both answer", func() bool {
			return c.index(c.brokers[leader]) >= want && c.index(c.brokers[behind]) >= want
		})
		c.brokers[behind].Kill(false)
		c.Start(behind) // on a log that the snapshot overtook
		c.FileAnywhere()
		c.brokers[behind].Kill(false)
		c.Start(behind)
		c.WaitFor("both answer again", func() bool {
			return c.index(c.brokers[leader]) > want && c.index(c.brokers[behind]) > want
		})
	})
}
