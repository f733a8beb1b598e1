package cluster_test

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
)

func TestFollowersStoreACommandDuringTheLeadersWrite(t *testing.T) {
	for name, dies := range map[string]bool{"the write completes": false, "the leader dies": true} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
				leader := r.Leader()
				others := r.Followers()
				r.File(leader)
				r.Pass(deliveryTime)
				last := r.Node(leader).Raft().LastIndex()
				_, release := r.HoldWrite(leader, cluster.PointLog)
				answer := make(chan error, 1)
				go func() { answer <- r.Propose(leader) }()
				r.Pass(deliveryTime)
				for _, other := range others {
					if raft := r.Node(other).Raft(); raft.LastIndex() != last+1 || raft.CommitIndex() != last {
						t.Errorf("after entry %d, %s has stored %d and committed %d", last, other, raft.LastIndex(), raft.CommitIndex())
					}
				}
				if len(answer) > 0 {
					t.Error("the leader answered before its own write")
				}
				if dies {
					r.Kill(leader)
					waitForSuccessor(r, others)
					r.Start(leader)
				}
				release()
				if err := <-answer; !dies && broker.KindOf(err) != broker.Missing {
					t.Error(err)
				}
				r.CheckAgreement()
			})
		})
	}
}

func TestAcknowledgedEventsSurviveACrashBeforeTheyReachTheEventStore(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		r.Pass(deliveryTime)
		for _, name := range r.Members() {
			r.HoldWrite(name, cluster.PointEvents)
		}
		if err := r.Propose(leader); broker.KindOf(err) != broker.Missing {
			t.Fatal(err)
		}
		digest, events := r.State(leader)
		r.Pass(deliveryTime)
		r.CheckAgreement()
		for _, name := range r.Members() {
			if stored := r.Node(name).EventCount(); stored != events-1 {
				t.Errorf("%s has stored %d of %d events", name, stored, events)
			}
			r.Kill(name)
		}
		r.Start(r.Members()...)
		if after, index := r.State(r.Leader()); after != digest {
			t.Errorf("the state differs, with %d of %d events", index, events)
		}
		r.CheckAgreement()
	})
}
