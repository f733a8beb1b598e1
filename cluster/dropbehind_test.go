package cluster_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/transport"
)

type claimedArchive struct {
	carryover *carryover.Snapshot
	proof     statement.Proof
}

// claimingPeers wraps one broker's calls to its peers. While claim is set, it simulates a leader that falsely claims to have
// archived events, and serves the archive snapshot in claim.
type claimingPeers struct {
	transport.Peers
	claim *atomic.Pointer[claimedArchive]
}

func (c claimingPeers) Sum(ctx context.Context, from statement.BrokerName, events uint64) (statement.Hash, error) {
	if c.claim.Load() != nil {
		return statement.Hash{}, carryover.ErrArchived
	}
	return c.Peers.Sum(ctx, from, events)
}

func (c claimingPeers) ArchiveSnapshot(context.Context, statement.BrokerName) ([]byte, statement.Proof, error) {
	claim := c.claim.Load()
	return claim.carryover.Bytes(), claim.proof, nil
}

func TestBrokerWithFullDiskVerifiesLeadersArchiveBeforeDeletingEvents(t *testing.T) {
	const keep = 150
	var claim atomic.Pointer[claimedArchive]
	setup := clustertest.Setup{Keep: keep, Peers: func(honest transport.Peers) transport.Peers { return claimingPeers{honest, &claim} }}
	clustertest.WithCluster(t, 3, setup, func(t *testing.T, r *clustertest.Cluster) {
		d := r.Deployment
		genuine := r.ClosePeriod()
		leaves := r.Events(r.Leader())
		e, _ := event.Decode(leaves[100])
		event.Stamp(e, 100, e.Head().At+1)
		leaves[100], _ = event.Encode(e)
		other := logtest.CarryoverAfter(t, nil, leaves)
		r.FileAnywhere()
		r.CheckAgreement()
		full := r.Followers()[0]
		r.FillRaftLog(full)
		r.FileAnywhere()
		refuses := func(reason string, c *carryover.Snapshot, proof statement.Proof) {
			claim.Store(&claimedArchive{c, proof})
			r.Pass(keep / 2 * time.Second) // it logs refusals only now and then
			if !r.Logged(full, reason) || r.Node(full).First() != 0 {
				t.Fatalf("it has the events from %d on, and should refuse with %q", r.Node(full).First(), reason)
			}
		}
		refuses("requires the brokers to keep events", genuine, d.Archive(genuine, nil))
		refuses("not signed by a key of an operator", genuine,
			d.Sign(genuine.Statement(d.Head(statement.KindArchive, "mallory")), "mallory"))
		refuses("does not match this broker's first", other, d.Archive(other, nil))
		r.StallExport(full, time.Hour)
		refuses("a feed is down", genuine, d.Archive(genuine, nil))
		r.StallExport(full, 0)
		r.WaitFor("it drops", func() bool { return r.Node(full).First() == genuine.Size() })
	})
}
