package cluster_test

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
)

// TestCommandsFromLeaderWithClockAheadAreNotCommitted sets the leader's clock ahead, by a minute and by an hour: what
// it stamps is never committed, another one leads, and time goes on as before.
func TestCommandsFromLeaderWithClockAheadAreNotCommitted(t *testing.T) {
	statements := func(r *clustertest.Cluster, leader statement.BrokerName) error { return r.Propose(leader) }
	ticks := func(r *clustertest.Cluster, leader statement.BrokerName) error {
		_, err := r.Node(leader).Propose(r.Deployment.T.Context(), fsm.TickAt(0, nil))
		return err
	}
	for name, try := range map[string]struct {
		ahead   statement.Seconds
		propose func(*clustertest.Cluster, statement.BrokerName) error
		taken   broker.Kind
	}{
		"a minute":                     {60, statements, broker.Missing},
		"an hour":                      {3600, statements, broker.Missing},
		"an hour, and it ends windows": {3600, ticks, ""},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
				leader := r.Leader()
				r.File(leader)
				r.SetClock(try.ahead, leader)
				if err := try.propose(r, leader); broker.KindOf(err) == try.taken {
					t.Errorf("what it stamped was decided: %v", err)
				}
				r.WaitFor("another leader", func() bool { return r.Leader() != leader })
				r.WaitFor("a write", func() bool { return broker.KindOf(r.Propose(r.Leader())) == broker.Missing })
				if _, now := epochAt(r, r.Leader()); now > brokertest.Now().Add(event.MaxSkew) {
					t.Errorf("the log's time is %s, and it is %s", now, brokertest.Now())
				}
				r.CheckAgreement()
				if !slices.ContainsFunc(r.Members(), func(name statement.BrokerName) bool {
					return r.Logged(name, "CLOCK: ")
				}) {
					t.Error("nobody complains")
				}
			})
		})
	}
}

// TestFollowerWithSlowClockWarnsButKeepsReplicating sets a follower's clock behind: it says so, and follows all the
// same.
func TestFollowerWithSlowClockWarnsButKeepsReplicating(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		behind := r.Followers()[0]
		r.SetClock(-60, behind)
		term := r.Node(leader).Raft().CurrentTerm()
		for range 5 {
			r.File(leader)
		}
		r.CheckAgreement()
		if now := r.Node(leader).Raft().CurrentTerm(); now != term {
			t.Errorf("term %d became %d", term, now)
		}
		if !r.Logged(behind, "CLOCK") {
			t.Errorf("%s does not complain", behind)
		}
	})
}

// TestClusterTimeFollowsMajorityOfClocks sets two clocks of three ahead: that is the time. Once they are set back
// nobody stamps until it has come.
func TestClusterTimeFollowsMajorityOfClocks(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		others := r.Followers()
		second := others[0]
		third := others[1]
		r.SetClock(50, leader, second)
		r.File(leader)
		r.CheckAgreement()
		if !r.Logged(third, "CLOCK") || r.Logged(second, "CLOCK") {
			t.Error("not the broker whose clock differs complains")
		}
		r.SetClock(0, r.Members()...)
		if err := r.Propose(r.Leader()); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("the leader stamped into the future: %v", err)
		}
		r.SetClock(50, r.Members()...)
		r.WaitFor("a write, once the time has come", func() bool {
			return broker.KindOf(r.Propose(r.Leader())) == broker.Missing
		})
	})
}
