package cluster_test

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
)

// TestNewTermAfterFailedWriteDoesNotPanic has a message of a later term wait while a write of raft's log fails. The
// broker then writes nothing more, and raft panics if it is told that its term was not stored.
func TestNewTermAfterFailedWriteDoesNotPanic(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		name := c.Followers()[0]
		node := c.Node(name)
		reached, release := c.HoldWrite(name, cluster.PointLog)
		c.File(leader)
		<-reached
		answer := make(chan raft.RPCResponse, 1)
		node.Receive(raft.RPC{RespChan: answer, Command: &raft.RequestVoteRequest{RPCHeader: headerOf(leader),
			Term: 99, LastLogIndex: 99, LastLogTerm: 98}})
		synctest.Wait()
		c.FailWrites(name)
		release()
		if (<-answer).Response.(*raft.RequestVoteResponse).Granted {
			t.Error("it gave a vote that it could not store")
		}
		c.WaitFor("it stops", func() bool { return c.Node(name) == nil })
		c.File(leader)
		c.CheckAgreement()
	})
}
