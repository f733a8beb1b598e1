package cluster_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/cluster/clustertest"
)

// TestMalformedMessagesAreRefused sends, as the leader, what raft would store and then panic over at every start.
func TestMalformedMessagesAreRefused(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		follower := r.Followers()[0]
		r.File(leader)
		r.CheckAgreement()
		wire := raft.NewNetworkTransport(r.Node(leader).Stream(r.DialAs(leader)), 0, time.Minute, io.Discard)
		defer wire.Close()
		term := r.Node(leader).Raft().CurrentTerm()
		last := r.Node(follower).Raft().LastIndex()
		junk := []byte{0xc1} // msgpack never uses this byte
		for name, entry := range map[string]*raft.Log{
			"no entry":                  nil,
			"a gap":                     {Index: last + 2, Term: term, Type: raft.LogNoop},
			"an unknown type":           {Index: last + 1, Term: term, Type: 99},
			"an obsolete type":          {Index: last + 1, Term: term, Type: raft.LogAddPeerDeprecated, Data: junk},
			"a malformed configuration": {Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: junk},
		} {
			err := wire.AppendEntries("", raft.ServerAddress(follower), &raft.AppendEntriesRequest{
				RPCHeader: headerOf(leader), Term: term, PrevLogEntry: last, PrevLogTerm: term,
				Entries: []*raft.Log{entry}, LeaderCommitIndex: last + 2}, &raft.AppendEntriesResponse{})
			if err == nil {
				t.Errorf("%s was not refused", name)
			}
		}
		err := wire.InstallSnapshot("", raft.ServerAddress(follower), &raft.InstallSnapshotRequest{
			RPCHeader: headerOf(leader), SnapshotVersion: raft.SnapshotVersionMax, Term: term, Configuration: junk},
			&raft.InstallSnapshotResponse{}, strings.NewReader(""))
		if err == nil {
			t.Error("a snapshot with a malformed configuration was not refused")
		}
		if now := r.Node(follower).Raft().LastIndex(); now != last || !r.Logged(follower, "malformed") {
			t.Errorf("its log went from entry %d to %d, or it logged no refusal", last, now)
		}
		r.Stop(follower)
		r.Start(follower)
		r.File(leader)
		r.CheckAgreement()
	})
}
