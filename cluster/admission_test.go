package cluster_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
)

const (
	otherDisk = "22222222222222222222222222222222"
	thirdDisk = "33333333333333333333333333333333"
)

// TestRemovedBrokerIsRefusedUnderAnyID has an operator remove a broker that is owned, and that policy still lists: its
// key is good, and it may say what it likes. The others refuse it when they run and when they have just started, before
// anybody leads.
func TestRemovedBrokerIsRefusedUnderAnyID(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		owned := r.Followers()[0]
		r.ListInPolicy("b4")
		disk4 := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk4, true)
		r.ChangeMember(statement.RemoveBroker, owned, "", false)
		r.WaitFor("it is out", func() bool {
			for _, seat := range r.Node(r.Leader()).Seats() {
				if seat.Name == owned {
					return false
				}
			}
			return true
		})
		disk := r.Node(owned).Disk()
		r.Stop(owned)
		r.WaitFor("the word on b4 is kept", func() bool { return r.Node("b4").Added() != nil })
		add := func(world *brokertest.Deployment, name statement.BrokerName, disk statement.Disk,
			by statement.Person) *statement.Proof {
			proof := world.Sign(statement.Cluster{Head: world.Head(statement.KindCluster, by),
				Action: statement.AddBroker, Broker: name, Disk: disk}, by)
			return &proof
		}
		founding := r.Node(r.Leader()).Origin()
		deployment := r.Deployment.Chain.Deployment()
		tries := map[string]struct {
			says   cluster.Greeting
			enters bool
		}{
			"the disk it had": {cluster.Greeting{Origin: founding, Disk: disk,
				ID: raft.ServerID(owned)}, false},
			"another disk under the old id": {cluster.Greeting{Origin: founding, Disk: otherDisk,
				ID: raft.ServerID(owned)}, false},
			"a new disk that nobody added": {cluster.Greeting{Origin: deployment, Disk: otherDisk,
				ID: raft.ServerID(owned) + "/" + otherDisk}, false},
			"the word on another broker": {cluster.Greeting{Origin: deployment, Disk: otherDisk,
				ID: raft.ServerID(owned) + "/" + otherDisk, Added: r.Node("b4").Added()}, false},
			"the word on another disk": {cluster.Greeting{Origin: deployment, Disk: otherDisk,
				ID: raft.ServerID(owned) + "/" + otherDisk, Added: add(r.Deployment, owned, thirdDisk, "dave")}, false},
			"the word of somebody who may not": {cluster.Greeting{Origin: deployment, Disk: otherDisk,
				ID: raft.ServerID(owned) + "/" + otherDisk, Added: add(r.Deployment, owned, otherDisk, "alice")},
				false},
			"the word of an operator elsewhere": {cluster.Greeting{Origin: deployment, Disk: otherDisk,
				ID:    raft.ServerID(owned) + "/" + otherDisk,
				Added: add(brokertest.New(t, nil), owned, otherDisk, "dave")}, false},
			"an operator's word not yet known of": {cluster.Greeting{Origin: deployment, Disk: otherDisk,
				ID: raft.ServerID(owned) + "/" + otherDisk, Added: add(r.Deployment, owned, otherDisk, "dave")}, true},
		}
		try := func(when string, at statement.BrokerName) {
			t.Helper()
			for sentence, c := range tries {
				if err := r.Node(at).ReceiveGreeting(t, owned, c.says); (err == nil) != c.enters {
					t.Errorf("%s, %s %s: %v", sentence, at, when, err)
				}
			}
		}
		at := r.Leader()
		try("leading", at)
		for _, name := range r.Members() {
			r.Stop(name)
		}
		r.Start(at)
		if events := r.Node(at).Status().Events; events != 0 {
			t.Logf("%s knows %d events before anybody leads", at, events)
		}
		try("just started", at)
	})
}

// TestRaftMessagesWithSpoofedSenderAreRefused has the owned broker b2 greet as itself and then stand for election, send
// entries and call an election in the name of another: raft itself would believe it, and its term would show.
func TestRaftMessagesWithSpoofedSenderAreRefused(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		owned := r.Followers()[0]
		victim := r.Leader()
		other := r.Followers()[1]
		evil := raft.NewNetworkTransport(r.Node(owned).Stream(r.DialAs(owned)), 0, time.Second, io.Discard)
		defer evil.Close()
		term := r.Node(victim).Raft().CurrentTerm()
		header := func(name statement.BrokerName) raft.RPCHeader {
			return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(name), Addr: []byte(name)}
		}
		for sentence, send := range map[string]func(raft.RPCHeader) error{
			"it stands for election": func(h raft.RPCHeader) error {
				return evil.RequestVote("", raft.ServerAddress(victim),
					&raft.RequestVoteRequest{RPCHeader: h, Term: term + 9, LastLogIndex: 1 << 40, LastLogTerm: term + 8,
						LeadershipTransfer: true}, &raft.RequestVoteResponse{})
			},
			"it leads": func(h raft.RPCHeader) error {
				return evil.AppendEntries("", raft.ServerAddress(victim),
					&raft.AppendEntriesRequest{RPCHeader: h, Term: term + 9, PrevLogEntry: 1, PrevLogTerm: 1},
					&raft.AppendEntriesResponse{})
			},
			"its heart beats as the leader's": func(h raft.RPCHeader) error {
				return evil.AppendEntries("", raft.ServerAddress(victim),
					&raft.AppendEntriesRequest{RPCHeader: h, Term: term + 9}, &raft.AppendEntriesResponse{})
			},
			"it hands leadership over": func(h raft.RPCHeader) error {
				return evil.TimeoutNow("", raft.ServerAddress(victim), &raft.TimeoutNowRequest{RPCHeader: h},
					&raft.TimeoutNowResponse{})
			},
			"it sends a snapshot": func(h raft.RPCHeader) error {
				return evil.InstallSnapshot("", raft.ServerAddress(victim),
					&raft.InstallSnapshotRequest{RPCHeader: h, SnapshotVersion: 1, Term: term + 9, Size: 4},
					&raft.InstallSnapshotResponse{}, strings.NewReader("junk"))
			},
		} {
			if err := send(header(other)); err == nil {
				t.Errorf("%s in the name of another, and is answered", sentence)
			}
		}
		if now := r.Node(victim).Raft().CurrentTerm(); now != term {
			t.Errorf("term %d became %d", term, now)
		}
		if err := evil.RequestPreVote("", raft.ServerAddress(victim),
			&raft.RequestPreVoteRequest{RPCHeader: header(owned), Term: term},
			&raft.RequestPreVoteResponse{}); err != nil {
			t.Errorf("in its own name it is not answered: %v", err)
		}
		r.File(victim)
	})
}
