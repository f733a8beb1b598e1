package cluster_test

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pim-ssh/cluster/clustertest"
)

// TestCandidateThatStillBelievesInADeadLeaderDoesNotBlockTheElection has the last heartbeat of a leader that is gone
// reach a broker which already stands for election: raft then keeps that leader for as long as it stands, and denies
// everybody else its vote. It cannot win itself, because it was away.
func TestCandidateThatStillBelievesInADeadLeaderDoesNotBlockTheElection(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		gone := r.Leader()
		others := r.Followers()
		behind := others[0]
		next := others[1]
		r.File(gone)
		r.Ready(next)
		r.Isolate(behind)
		r.File(gone)
		r.Ready(next)
		r.Isolate(next)
		r.Stop(gone)
		node := r.Node(behind)
		answers := make(chan raft.RPCResponse, 2)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(gone), Addr: []byte(gone)}
		node.Receive(raft.RPC{RespChan: answers, Command: &raft.TimeoutNowRequest{RPCHeader: header}})
		synctest.Wait()
		node.Receive(raft.RPC{RespChan: answers,
			Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: node.Raft().CurrentTerm()}})
		synctest.Wait()
		if leader, _ := node.Raft().LeaderWithID(); node.Raft().State() != raft.Candidate ||
			leader != raft.ServerAddress(gone) {
			t.Fatalf("it is a %s and believes in %q: nothing to show here any more", node.Raft().State(), leader)
		}
		r.Heal(behind)
		r.Heal(next)
		r.WaitFor("the other one leads", func() bool { return r.Leader() == next })
		r.File(next)
	})
}
