package cluster_test

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
)

// TestDeposedLeaderRejoinsAfterInstallingSnapshot is hashicorp/raft#697. A leader that is cut off stores entries that
// nobody commits. The others go on and cut their logs, so it gets a snapshot. Then it is needed for the majority.
func TestDeposedLeaderRejoinsAfterInstallingSnapshot(t *testing.T) {
	const uncommitted = 20
	for name, c := range map[string]struct {
		snapshot uint64 // how many entries after the last common one it ends
		crash    bool
	}{
		"the snapshot ends among its entries":           {snapshot: uncommitted - 5},
		"the snapshot ends at its last entry":           {snapshot: uncommitted},
		"the snapshot ends after its entries":           {snapshot: uncommitted + 5},
		"it crashes when the snapshot is just complete": {snapshot: uncommitted - 5, crash: true},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
				deposed := r.Leader()
				others := r.Followers()
				r.File(deposed)
				r.CheckAgreement()
				common := r.Node(deposed).Raft().LastIndex()
				r.Isolate(deposed)
				for range uncommitted {
					r.Node(deposed).Raft().Apply([]byte("a broker that applies this stops"), 0)
				}
				synctest.Wait()
				if last := r.Node(deposed).Raft().LastIndex(); last != common+uncommitted {
					t.Fatalf("it stored %d entries", last-common)
				}
				r.FileAnywhere()
				leader := r.Leader()
				for r.Node(leader).Raft().LastIndex() < common+c.snapshot {
					r.File(leader)
				}
				r.Ready(others...)
				truncateRaftLogs(r)
				term := r.Node(leader).Raft().CurrentTerm()

				reached, release := r.HoldWrite(deposed, cluster.PointLog)
				r.Heal(deposed)
				r.WaitFor("it cuts its log", func() bool { return isClosed(reached) })
				if c.crash {
					r.Kill(deposed)
					r.Start(deposed)
				}
				release()
				for _, name := range others {
					if name != leader {
						r.Stop(name)
					}
				}
				r.FileAnywhere()
				r.CheckAgreement()

				// A leader that missed the answer sends again what follows the snapshot.
				if !appendAs(t, r, leader, deposed, raft.AppendEntriesRequest{Term: r.Node(leader).Raft().CurrentTerm(),
					PrevLogEntry: common + c.snapshot, PrevLogTerm: term}) {
					t.Error("it refuses a request that begins at the end of its snapshot")
				}
				r.Stop(deposed)
				r.Start(others[0], others[1], deposed)
				r.Ready(r.Members()...)
				r.FileAnywhere()
				r.CheckAgreement()
			})
		})
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
