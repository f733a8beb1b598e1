package cluster_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/clustertest/network"
)

// The followers' answers are held back until the read has begun, and nothing reaches the followers any more. The clock
// is virtual, and all this happens within the leader's lease.
func TestStaleHeartbeatRepliesDoNotConfirmLeadership(t *testing.T) {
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

// isolate cuts a broker off from the others, or reconnects it if cut is false.
func isolate(r *clustertest.Cluster, name statement.BrokerName, cut bool) {
	for _, other := range []statement.BrokerName{"b1", "b2", "b3"} {
		r.Network.Set(name, other, network.LinkState{Cut: cut})
		r.Network.Set(other, name, network.LinkState{Cut: cut})
	}
}

func TestIsolatedBrokerRefusesReadsForHosts(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		r.File(leader)
		isolate(r, leader, true)
		defer isolate(r, leader, false)
		var hosts sync.WaitGroup
		for range 2 { // the second arrives during the question of the first
			hosts.Go(func() {
				start := time.Now() // on the virtual clock
				err := r.Node(leader).ReadLinearizableForHost(t.Context(), func(*fsm.State) { t.Error("it shows a state") })
				if took := time.Since(start); broker.KindOf(err) != broker.Unavailable || took > 6*time.Second {
					t.Errorf("after %s: %v", took, err)
				}
			})
			synctest.Wait()
		}
		hosts.Wait()
	})
}

func TestHostReadsDoNotStarveRaftGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		const hosts = 5000
		leader := r.Leader()
		r.File(leader)
		node := r.Node(leader)
		var answered atomic.Int32
		var all sync.WaitGroup
		defer all.Wait()
		begun := make(chan struct{})
		read := func() {
			err := node.ReadLinearizableForHost(t.Context(), func(*fsm.State) {
				if answered.Add(1) == 2 {
					close(begun)
				}
			})
			if err != nil {
				t.Error(err)
			}
		}
		isolate(r, leader, true)
		all.Go(read) // its question is held back, so all other hosts share the next one
		synctest.Wait()
		for range hosts {
			all.Go(read)
		}
		synctest.Wait()
		isolate(r, leader, false)
		select {
		case <-begun:
		case <-time.After(time.Minute):
			t.Fatal("no host was answered")
		}
		runtime.Gosched() // to the end of the run queue, like Raft when a message arrives
		if n := answered.Load(); n > hosts/2 {
			t.Errorf("%d of %d hosts went first", n, hosts)
		}
	})
}
