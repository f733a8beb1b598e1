package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/transport"
)

// corruptingPeers wraps one broker's calls to its peers, so that a test can corrupt the archive snapshot that it fetches, or
// withhold the events after that snapshot.
type corruptingPeers struct {
	transport.Peers
	altered, silent *atomic.Bool
}

// ArchiveSnapshot fetches the archive snapshot. While c.altered is set, it flips a bit in the snapshot's last event.
func (c corruptingPeers) ArchiveSnapshot(ctx context.Context, from statement.BrokerName) ([]byte, statement.Proof, error) {
	data, proof, err := c.Peers.ArchiveSnapshot(ctx, from)
	if err == nil && c.altered.Load() {
		data = bytes.Clone(data)
		data[len(data)-10] ^= 1
	}
	return data, proof, err
}

// Events fetches events. While c.silent is set, it fails if index is past the first statement.ArchiveStep events.
func (c corruptingPeers) Events(ctx context.Context, from statement.BrokerName, index uint64) ([][]byte, error) {
	if c.silent.Load() && index >= statement.ArchiveStep {
		return nil, errors.New("no answer")
	}
	return c.Peers.Events(ctx, from, index)
}

// checkSameLogs waits until every running broker has dropped the archived events. It then checks that each has the archive
// snapshot want, with a valid signature, and the same state and events as the leader.
func checkSameLogs(t *testing.T, r *clustertest.Cluster, want *carryover.Snapshot) {
	t.Helper()
	r.WaitForDrop(want.Size())
	r.CheckAgreement()
	for _, name := range r.Members() {
		node := r.Node(name)
		if node == nil {
			continue
		}
		own, err := node.ArchiveSnapshot()
		if err != nil || !bytes.Equal(own.Bytes(), want.Bytes()) {
			t.Errorf("%s has a different archive snapshot: %v", name, err)
		}
		if _, proof, err := node.ArchiveSnapshotProof(); err != nil {
			t.Errorf("reading the signature of %s's archive snapshot: %v", name, err)
		} else if _, err := carryover.Open(want.Bytes(), *proof, node.Chain()); err != nil {
			t.Errorf("verifying the signature of %s's archive snapshot: %v", name, err)
		}
		if !slices.EqualFunc(r.Events(name), r.Events(r.Leader()), bytes.Equal) {
			t.Errorf("%s has other events than the leader", name)
		}
		if _, _, err := node.Events(want.Size()-1, 2); !errors.Is(err, carryover.ErrArchived) {
			t.Errorf("%s still has archived events: %v", name, err)
		}
	}
}

func TestBrokersContinueFromArchiveSnapshotAfterDeletingArchivedEvents(t *testing.T) {
	var altered, silent atomic.Bool
	setup := clustertest.Setup{Keep: 1, Peers: func(honest transport.Peers) transport.Peers { return corruptingPeers{honest, &altered, &silent} }}
	clustertest.WithCluster(t, 3, setup, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		away := r.Followers()[0]
		r.Stop(away)
		first := r.ClosePeriod()

		t.Log("an untrue statement drops nothing, and a true one after it does")
		r.Decide(r.Deployment.Archive(first, func(a *statement.Archive) { a.Carryover[0] ^= 1 }))
		leader := r.Node(r.Leader())
		r.WaitFor("it is said", func() bool { return strings.Contains(leader.WhyNotDropped(), "does not match") })
		if leader.First() != 0 {
			t.Fatal("it has dropped events")
		}
		r.Decide(r.Deployment.Archive(first, nil))
		checkSameLogs(t, r, first)
		r.WaitFor("nothing is left", func() bool { return leader.WhyNotDropped() == "" })

		t.Log("a broker that was away takes no altered carryover")
		altered.Store(true)
		r.Start(away)
		r.WaitFor("it is said", func() bool { return r.Logged(away, "archive snapshot FAILED verification") })
		if r.Node(away).First() != 0 {
			t.Fatal("it took it")
		}

		t.Log("it is killed between the carryover and the events behind it")
		silent.Store(true)
		altered.Store(false)
		r.WaitForDrop(first.Size())
		r.Kill(away)
		silent.Store(false)
		r.Start(away)
		checkSameLogs(t, r, first)

		t.Log("a new broker watches, and takes part in the second drop")
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, true)
		checkSameLogs(t, r, first)
		second := r.ClosePeriod()
		r.Decide(r.Deployment.Archive(second, nil))
		checkSameLogs(t, r, second)

		t.Log("the leader is replaced by a new disk, and then all are killed")
		replaced := r.Leader()
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.ChangeMember(statement.RemoveBroker, replaced, "", false)
		stay := slices.DeleteFunc([]string{"b1", "b2", "b3"}, func(name string) bool { return name == string(replaced) })
		r.WaitForMembers(append(stay, clustertest.MemberID("b4", disk))...)
		r.Stop(replaced)
		r.ChangeMember(statement.AddBroker, replaced, r.Join(replaced), false)
		checkSameLogs(t, r, second)
		for _, name := range r.Members() {
			r.Kill(name)
		}
		r.Start(r.Members()...)
		r.FileAnywhere()
		checkSameLogs(t, r, second)
	})
}

// The state keeps 16 statements.
func TestArchiveSnapshotStaysUsableAfterManyLaterArchiveMessages(t *testing.T) {
	clustertest.WithCluster(t, 1, clustertest.Setup{Keep: 1}, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b2")
		c := r.ClosePeriod()
		r.Decide(r.Deployment.Archive(c, nil))
		r.WaitForDrop(c.Size())
		r.Pass(2 * time.Second)
		for range 16 {
			r.Decide(r.Deployment.Archive(c, func(a *statement.Archive) { a.Carryover[0] ^= 1 }))
		}
		truncateRaftLogs(r)
		r.ChangeMember(statement.AddBroker, "b2", r.Join("b2"), true)
		checkSameLogs(t, r, c)
	})
}

// A broker stores a carryover, but gets the rest from raft's log and not from the snapshot. Its own newest snapshot is
// then older than its carryover, and nobody could start from the two.
func TestBrokerCanJoinEvenIfLeadersRaftSnapshotIsOlderThanTheArchive(t *testing.T) {
	var altered, silent atomic.Bool
	setup := clustertest.Setup{Keep: 1, Peers: func(honest transport.Peers) transport.Peers { return corruptingPeers{honest, &altered, &silent} }}
	clustertest.WithCluster(t, 3, setup, func(t *testing.T, r *clustertest.Cluster) {
		lead := func(name statement.BrokerName) {
			r.WaitFor(string(name)+" leads", func() bool {
				return r.Leader() == name || (r.Node(r.Leader()).TransferTo(name) == nil && r.Leader() == name)
			})
		}
		fileSome := func() { // so that the first events that it asks for reach into those that brokers are silent about
			for range 8 {
				r.FileAnywhere()
			}
		}
		r.ListInPolicy("b4")
		fileSome()
		r.CheckAgreement()
		away := r.Followers()[0]
		keeper := r.Followers()[1]
		truncateRaftLogs(r)
		r.Stop(away, keeper)
		r.Start(keeper) // with the usual length of raft's log
		r.StallExport(keeper, time.Hour)
		lead(slices.DeleteFunc(r.Members(), func(name statement.BrokerName) bool { return name == away || name == keeper })[0])
		c := r.ClosePeriod()
		fileSome()
		r.Decide(r.Deployment.Archive(c, nil))
		r.WaitFor("the leader drops", func() bool { return r.Node(r.Leader()).First() == c.Size() })
		silent.Store(true)
		r.Start(away)
		r.WaitFor("the carryover is stored", func() bool {
			return r.Logged(away, "starting from another broker's archive snapshot") && r.Node(away).First() == c.Size()
		})
		lead(keeper)
		r.CheckAgreement()
		silent.Store(false)
		lead(away)
		r.StallExport(keeper, 0)
		r.ChangeMember(statement.AddBroker, "b4", r.Join("b4"), true)
		checkSameLogs(t, r, c)
	})
}
