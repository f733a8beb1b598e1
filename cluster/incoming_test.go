package cluster_test

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/cluster/clustertest"
)

// TestOutdatedSnapshotIsRefused sends a broker a snapshot of before what it has applied, as a leader does whose disk or
// wire hung. Raft would take it, go back, and panic over entries that it has thrown away since.
func TestOutdatedSnapshotIsRefused(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		late := r.Followers()[0]
		for range 10 {
			r.File(leader)
		}
		future := r.Node(leader).Raft().Snapshot()
		if err := future.Error(); err != nil {
			t.Fatal(err)
		}
		meta, reader, err := future.Open()
		if err != nil {
			t.Fatal(err)
		}
		state, err := io.ReadAll(reader)
		if err != nil {
			t.Fatal(err)
		}
		for range 10 {
			r.File(leader)
		}
		r.Ready(late)
		r.State(late)
		truncateRaftLogs(r)
		node := r.Node(late)
		before := node.Raft().AppliedIndex()
		answer := make(chan raft.RPCResponse, 1)
		node.Receive(raft.RPC{RespChan: answer, Reader: bytes.NewReader(state), Command: &raft.InstallSnapshotRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader),
				Addr: []byte(leader)}, SnapshotVersion: meta.Version,
			Term: node.Raft().CurrentTerm(), Leader: []byte(leader), LastLogIndex: meta.Index, LastLogTerm: meta.Term,
			Size:          int64(len(state)),
			Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex}})
		if said := <-answer; said.Error == nil {
			t.Error("it is taken")
		}
		if after := node.Raft().AppliedIndex(); after < before {
			t.Fatalf("it went back from entry %d to %d", before, after)
		}
		r.File(r.Leader())
		r.CheckAgreement()
	})
}

// TestStalledSnapshotTransferIsAborted has a sender fall silent, as one does that loses its power. Raft's main loop
// reads the snapshot, and would wait for the rest for as long as the connection stays open.
func TestStalledSnapshotTransferIsAborted(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		receiver := r.Followers()[0]
		wire := raft.NewNetworkTransport(r.Node(leader).Stream(r.DialAs(leader)), 0, time.Hour, io.Discard)
		defer wire.Close()
		state, rest := io.Pipe()
		defer rest.Close()
		term := r.Node(leader).Raft().CurrentTerm()
		go func() {
			_ = wire.InstallSnapshot("", raft.ServerAddress(receiver), &raft.InstallSnapshotRequest{ // it fails
				RPCHeader: headerOf(leader), SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: 99,
				LastLogTerm: term, Size: 1000, Configuration: raft.EncodeConfiguration(raft.Configuration{})},
				&raft.InstallSnapshotResponse{}, state)
		}()
		r.WaitFor("the snapshot begins", func() bool { return r.Logged(receiver, "creating new snapshot") })
		r.File(leader)
		r.CheckAgreement()
	})
}
