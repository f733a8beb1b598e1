package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
)

var checked = clustertest.Setup{CheckRaft: true}

// proposeWithoutCommit submits one command to a leader that cannot commit it. The test fails unless the error is
// Unavailable.
func proposeWithoutCommit(t *testing.T, r *clustertest.Cluster, leader statement.BrokerName) {
	t.Helper()
	if err := r.Propose(leader); broker.KindOf(err) != broker.Unavailable {
		t.Fatalf("%s returned %v, want an error of kind Unavailable", leader, err)
	}
}

// waitForSuccessor waits until one of the given brokers is the leader and has logged a new event.
func waitForSuccessor(r *clustertest.Cluster, others []statement.BrokerName) {
	r.WaitFor("another broker records an event", func() bool {
		for _, name := range others {
			if leads(r, name) {
				return broker.KindOf(r.Propose(name)) == broker.Missing
			}
		}
		return false
	})
}

// The leader's heartbeats go on while its disk hangs, so raft alone would keep it for ever.
func TestLeaderWhoseDiskHangsResigns(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		old := r.Leader()
		others := r.Followers()
		r.File(old)
		_, release := r.HoldWrite(old, cluster.PointLog)
		began := time.Now()
		proposeWithoutCommit(t, r, old)
		r.WaitFor("it resigns", func() bool { return r.Logged(old, "STALLED") })
		if took := time.Since(began); (took - cluster.StallTimeout).Abs() > time.Second {
			t.Errorf("it resigned after %s of virtual time", took)
		}
		waitForSuccessor(r, others)
		release()
		r.WaitFor("it follows", func() bool { return !leads(r, old) })
		r.CheckAgreement()
		elect(r, old) // a resignation is for one term
		r.File(old)
	})
}

func TestLeaderWhoseFollowersStoreNothingResigns(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		old := r.Leader()
		others := r.Followers()
		r.File(old)
		r.Pass(deliveryTime)
		_, releaseOne := r.HoldWrite(others[0], cluster.PointLog)
		_, releaseOther := r.HoldWrite(others[1], cluster.PointLog)
		proposeWithoutCommit(t, r, old)
		r.WaitFor("it steps down", func() bool { return !leads(r, old) })
		if !r.Logged(old, "STALLED") {
			t.Error("it stepped down for another reason")
		}
		releaseOne()
		releaseOther()
		waitForSuccessor(r, others)
		r.CheckAgreement()
	})
}

// Raft refuses entries during a transfer. If the transfer fails and nobody tries again, nothing is committed, and
// nothing is wrong.
func TestIdleLeaderDoesNotResignAfterFailedTransfer(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		away := r.Followers()[0]
		r.Isolate(away)
		r.File(leader)
		term := r.Node(leader).Raft().CurrentTerm()
		failed := make(chan error)
		go func() { failed <- r.Node(leader).TransferTo(away) }()
		synctest.Wait()
		proposeWithoutCommit(t, r, leader)
		if <-failed == nil {
			t.Fatal("the transfer succeeded")
		}
		r.Pass(3 * cluster.StallTimeout)
		if !leads(r, leader) || r.Node(leader).Raft().CurrentTerm() != term {
			t.Error("it has resigned")
		}
	})
}

// transferTwiceAndReturn reproduces hashicorp/raft#696. The leader tries twice to hand over to a follower whose disk
// hangs, loses its leadership, and is elected again later. It returns that leader and the other brokers.
func transferTwiceAndReturn(t *testing.T, r *clustertest.Cluster,
	transfer func(*cluster.Node, statement.BrokerName) error) (statement.BrokerName, []statement.BrokerName) {
	old := r.Leader()
	others := r.Followers()
	slow := others[0]
	next := others[1]
	r.File(old)
	r.Pass(deliveryTime)
	reached, release := r.HoldWrite(slow, cluster.PointLog)
	r.File(old)
	<-reached
	if err := transfer(r.Node(old), slow); err == nil {
		t.Fatal("the first transfer succeeded")
	}
	synctest.Wait()
	_ = transfer(r.Node(old), slow) // either result is fine; the caller checks what happens later
	elect(r, next)
	release()
	r.File(next)
	r.Pass(deliveryTime)
	elect(r, old)
	return old, others
}

func TestBrokerCanLeadAgainAfterFailedLeadershipTransfers(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		old, _ := transferTwiceAndReturn(t, r, (*cluster.Node).TransferTo)
		if err := r.Node(old).Raft().Barrier(0).Error(); err != nil {
			t.Fatal(err)
		}
		r.File(old)
		r.CheckAgreement()
	})
}

// The same steps with raft asked directly: it refuses every entry, so the leader resigns.
func TestLeaderStuckInLeadershipTransferResigns(t *testing.T) {
	defer func() { // raft's goroutine stays blocked, and synctest reports that by a panic
		if p := recover(); !strings.Contains(fmt.Sprint(p), "blocked goroutines remain") {
			t.Errorf("got %v, want a goroutine of raft's that is blocked for ever", p)
		}
	}()
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		old, others := transferTwiceAndReturn(t, r, func(n *cluster.Node, to statement.BrokerName) error {
			return n.Raft().LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to)).Error()
		})
		if err := r.Node(old).Raft().Barrier(0).Error(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Fatalf("raft answers %v: is its fault mended?", err)
		}
		waitForSuccessor(r, others)
		if !r.Logged(old, "STALLED") {
			t.Error("it stepped down for another reason")
		}
		r.CheckAgreement()
	})
}

// A leader that cannot hand over, for instance because of its clock, must not go on leading for ever.
func TestLeaderResignsOnSecondTransferAttemptInOneTerm(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		old := r.Leader()
		others := r.Followers()
		r.Stop(others[0])
		if r.Node(old).TransferTo(others[0]) == nil {
			t.Fatal("a broker that does not run took over")
		}
		r.Start(others[0])
		r.Ready(others...)
		if err := r.Node(old).HandOver(); err != nil {
			t.Fatal(err)
		}
		waitForSuccessor(r, others)
		r.CheckAgreement()
	})
}
