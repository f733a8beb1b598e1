package cluster_test

import (
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
)

// deliveryTime is long enough for a heartbeat to be sent and for any message to arrive on a healthy network.
const deliveryTime = 200 * time.Millisecond

// headerOf returns the header that the named broker puts on its raft messages.
func headerOf(name statement.BrokerName) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(name), Addr: []byte(name)}
}

// appendAs sends an AppendEntries request in the name of the broker "from", over a new connection. It reports whether the
// request was accepted.
func appendAs(t *testing.T, r *clustertest.Cluster, from, to statement.BrokerName,
	request raft.AppendEntriesRequest) bool {
	wire := raft.NewNetworkTransport(r.Node(from).Stream(r.DialAs(from)), 0, time.Minute, io.Discard)
	defer wire.Close()
	request.RPCHeader = headerOf(from)
	var response raft.AppendEntriesResponse
	if err := wire.AppendEntries("", raft.ServerAddress(to), &request, &response); err != nil {
		t.Errorf("%s to %s: %v", from, to, err)
	}
	return response.Success
}

// elect makes a broker start an election immediately, and waits until it has won. Its raft log must be up to date.
func elect(r *clustertest.Cluster, name statement.BrokerName) {
	r.Node(name).Receive(raft.RPC{RespChan: make(chan raft.RPCResponse, 1),
		Command: &raft.TimeoutNowRequest{RPCHeader: headerOf(name)}})
	r.WaitFor(string(name)+" is elected", func() bool { return leads(r, name) })
}

func leads(r *clustertest.Cluster, name statement.BrokerName) bool {
	return r.Node(name).Raft().State() == raft.Leader
}

// withAndWithoutFastHeartbeats runs a scenario twice. The normal cluster must keep raft's invariants. With the bug
// clustertest.FastHeartbeats injected, the checks must fail with messages that contain all of the given words. That shows
// that the scenario really triggers the race.
func withAndWithoutFastHeartbeats(t *testing.T, shape clustertest.Setup, words []string,
	story func(*testing.T, *clustertest.Cluster)) {
	shape.CheckRaft = true
	t.Run("as built", func(t *testing.T) {
		clustertest.WithCluster(t, 3, shape, func(t *testing.T, r *clustertest.Cluster) {
			story(t, r)
			r.CheckAgreement()
		})
	})
	t.Run("with the race planted", func(t *testing.T) {
		shape.Bug = clustertest.FastHeartbeats
		clustertest.WithCluster(t, 3, shape, func(t *testing.T, r *clustertest.Cluster) {
			story(t, r)
			r.Stop(r.Names...)
			found := r.TakeFailures()
			for _, want := range words {
				if !strings.Contains(found, want) {
					t.Errorf("the checks do not say %q, only %q", want, found)
				}
			}
		})
	})
}

// TestRaftTermNeverGoesBackEvenIfSavingAnEarlierTermIsSlow holds the write of the term that one heartbeat brings, until
// a heartbeat of the next term has arrived.
func TestRaftTermNeverGoesBackEvenIfSavingAnEarlierTermIsSlow(t *testing.T) {
	words := []string{"went back on disk", "went back in memory"}
	withAndWithoutFastHeartbeats(t, clustertest.Setup{}, words, func(t *testing.T, r *clustertest.Cluster) {
		first := r.Leader()
		second := r.Followers()[0]
		slow := r.Followers()[1]
		term := r.Node(slow).Raft().CurrentTerm()
		reached, release := r.HoldWrite(slow, cluster.PointVote)
		var sent sync.WaitGroup
		sent.Go(func() { appendAs(t, r, first, slow, raft.AppendEntriesRequest{Term: term + 1}) })
		<-reached
		sent.Go(func() { appendAs(t, r, second, slow, raft.AppendEntriesRequest{Term: term + 2}) })
		r.Pass(deliveryTime)
		release()
		sent.Wait()
		r.FileAnywhere()
		r.Ready(slow)
	})
}

// TestDelayedElectionWinnerDoesNotLeadInItsSuccessorsRaftTerm is hashicorp/raft#695. A broker is held between its
// election and its first entry until the others have elected another one, whose heartbeats reach it.
func TestDelayedElectionWinnerDoesNotLeadInItsSuccessorsRaftTerm(t *testing.T) {
	// Raft reports each change of leadership here, and waits while the channel is full.
	changes := map[statement.BrokerName]chan bool{}
	shape := clustertest.Setup{Tune: func(name statement.BrokerName, config *raft.Config) {
		changes[name] = make(chan bool, 64)
		config.NotifyCh = changes[name]
	}}
	withAndWithoutFastHeartbeats(t, shape, []string{"logs do not match"}, func(t *testing.T, r *clustertest.Cluster) {
		old := r.Leader()
		held := r.Followers()[0]
		other := r.Followers()[1]
		r.Pass(deliveryTime)
		for len(changes[held]) < cap(changes[held]) {
			changes[held] <- false
		}
		elect(r, held)
		r.WaitFor("the others elect one of them", func() bool { return leads(r, old) || leads(r, other) })
		r.Pass(deliveryTime)
		for len(changes[held]) > 0 {
			<-changes[held]
		}
		r.Pass(deliveryTime)
		r.FileAnywhere()
	})
}

// TestSlowDisksCauseNoElection holds a write of raft's log for many times the lease and the heartbeat timeout.
func TestSlowDisksCauseNoElection(t *testing.T) {
	for name, slow := range map[string]func(*clustertest.Cluster) []statement.BrokerName{
		"of both followers": (*clustertest.Cluster).Followers,
		"of the leader": func(r *clustertest.Cluster) []statement.BrokerName {
			return []statement.BrokerName{r.Leader()}
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
				leader := r.Leader()
				r.File(leader)
				r.Pass(deliveryTime)
				term := r.Node(leader).Raft().CurrentTerm()
				for _, name := range slow(r) {
					_, release := r.HoldWrite(name, cluster.PointLog)
					time.AfterFunc(4*time.Second, release)
				}
				began := time.Now()
				r.File(leader)
				if time.Since(began) < 4*time.Second {
					t.Error("the event did not wait for the disks")
				}
				r.CheckAgreement()
				for _, name := range r.Members() {
					if now := r.Node(name).Raft().CurrentTerm(); now != term {
						t.Errorf("%s went from term %d to %d", name, term, now)
					}
				}
			})
		})
	}
}
