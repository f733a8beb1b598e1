package cluster_test

import (
	"errors"
	"maps"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/storage"
)

func TestAcknowledgedWritesAreVisibleOnEveryBroker(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		for n := range uint64(30) {
			r.File(leader)
			for _, name := range r.Members() {
				if _, index := r.State(name); index != n+2 {
					t.Fatalf("%s shows %d events, %d are acknowledged", name, index, n+2)
				}
			}
		}
	})
}

func TestFollowerRefusesToPropose(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		if err := r.Propose(r.Followers()[0]); !errors.Is(err, fsm.ErrNotLeader) ||
			broker.KindOf(err) != broker.Unavailable {
			t.Errorf("got %v, want not leader", err)
		}
		if _, index := r.State("b1"); index != 1 {
			t.Errorf("there are %d events", index)
		}
	})
}

// TestPartitionedBrokerRefusesReadsAndWrites cuts off the leader, and then a follower, from the other two.
func TestPartitionedBrokerRefusesReadsAndWrites(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		for _, who := range []func() statement.BrokerName{r.Leader, func() statement.BrokerName {
			return r.Followers()[0]
		}} {
			alone := who()
			r.File(r.Leader())
			r.Isolate(alone)
			r.WaitFor("another leader", func() bool { return r.Leader() != alone })
			r.File(r.Leader())
			start := time.Now()
			if err := r.Node(alone).ReadLinearizable(t.Context(), func(s *fsm.State) {
				t.Errorf("%s, alone, showed %d events", alone, s.Index())
			}); broker.KindOf(err) != broker.Unavailable {
				t.Errorf("%s, alone: %v", alone, err)
			}
			if took := time.Since(start); took > cluster.ReadTimeout+time.Second {
				t.Errorf("it took %s to say so", took)
			}
			if err := r.Propose(alone); broker.KindOf(err) != broker.Unavailable {
				t.Errorf("%s, alone, took a write: %v", alone, err)
			}
			r.Heal(alone)
			r.Ready(alone)
			mine, _ := r.State(alone)
			if theirs, _ := r.State(r.Leader()); mine != theirs {
				t.Errorf("%s came back with another state", alone)
			}
		}
	})
}

func TestLeadershipTransferElectsWorkingNewLeader(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		old := r.Leader()
		if err := r.Node(old).HandOver(); err != nil {
			t.Fatal(err)
		}
		r.WaitFor("another leader", func() bool { return r.Leader() != old })
		r.File(r.Leader())
	})
}

func TestALeaderHandsOverToABrokerThatAnswers(t *testing.T) {
	for dead := range 2 {
		clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
			old := r.Leader()
			followers := r.Followers()
			r.CheckAgreement()
			r.Stop(followers[dead])
			if err := r.Node(old).HandOver(); err != nil {
				t.Fatal(err)
			}
			r.WaitFor("the living follower leads", func() bool { return r.Leader() == followers[1-dead] })
		})
	}
}

// TestBrokerRemovedFromPolicyLosesItsVote drops the leader itself, the hardest case, and then nobody misses it.
func TestBrokerRemovedFromPolicyLosesItsVote(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		gone := r.Leader()
		current := r.Deployment.Chain.Current()
		doc := r.Deployment.Chain.Next(*current, current.Expires)
		doc.Brokers = maps.Clone(doc.Brokers)
		delete(doc.Brokers, gone)
		command, err := fsm.CommandFor(r.Deployment.SignPolicy(doc, "dave"), 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Node(gone).Propose(t.Context(), command); err != nil {
			t.Fatal(err)
		}
		r.WaitFor("another leader, of two", func() bool {
			next := r.Leader()
			return next != gone && len(r.Node(next).Raft().GetConfiguration().Configuration().Servers) == 2
		})
		r.WaitFor("it shows nothing any more", func() bool {
			return broker.KindOf(r.Node(gone).ReadLinearizable(t.Context(), func(*fsm.State) {})) == broker.Unavailable
		})
		r.File(r.Leader())
	})
}

// TestWipedBrokerIsRefused bootstraps a broker a second time, with the right file and its old name: what it had stored
// and promised is gone, so the others take neither its vote nor its word for what is committed.
func TestWipedBrokerIsRefused(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		wiped := r.Followers()[0]
		r.WaitFor("everybody has met", func() bool {
			for _, name := range r.Members() {
				for _, other := range r.Members() {
					if other != name && !r.Node(name).Knows(other) {
						return false
					}
				}
			}
			return true
		})
		r.Stop(wiped)
		r.NewDisk(wiped, func(config storage.Options) error {
			return storage.Bootstrap(config, r.Deployment.Chain.Proofs())
		})
		leader := r.Leader()
		r.Start(wiped)
		r.WaitFor("the leader refuses it", func() bool { return r.Logged(leader, "a different disk") })
		r.File(leader)
		if events := r.Node(wiped).Status().Events; events != 0 {
			t.Errorf("it was told %d events", events)
		}
	})
}
