package cluster_test

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/transport"
)

// forgedArchiveSnapshot is a forged archive snapshot, with the broker that serves it.
type forgedArchiveSnapshot struct {
	by    statement.BrokerName
	data  []byte
	proof statement.Proof
}

type forgingPeers struct {
	transport.Peers
	untrue *atomic.Pointer[forgedArchiveSnapshot]
}

// ArchiveSnapshot returns the forged archive snapshot if it is fetched from the lying broker, and the real one otherwise.
func (w forgingPeers) ArchiveSnapshot(ctx context.Context, from statement.BrokerName) ([]byte, statement.Proof, error) {
	if u := w.untrue.Load(); u != nil && u.by == from {
		return u.data, u.proof, nil
	}
	return w.Peers.ArchiveSnapshot(ctx, from)
}

// The carryover has the true sum and state, and an operator's statement in the record. Only a kept event differs.
func TestForgedArchiveSnapshotFromFollowerIsRefused(t *testing.T) {
	var untrue atomic.Pointer[forgedArchiveSnapshot]
	setup := clustertest.Setup{Keep: 1, Peers: func(honest transport.Peers) transport.Peers { return forgingPeers{honest, &untrue} }}
	clustertest.WithCluster(t, 3, setup, func(t *testing.T, r *clustertest.Cluster) {
		away := r.Followers()[0]
		liar := r.Followers()[1]
		r.Stop(away)
		c := r.ClosePeriod()
		data := bytes.Clone(c.Bytes())
		data[len(data)-10] ^= 1
		altered, err := carryover.Parse(data)
		if err != nil {
			t.Fatal(err)
		}
		proof := r.Deployment.Archive(altered, nil)
		r.Decide(proof)
		r.Decide(r.Deployment.Archive(c, nil))
		checkSameLogs(t, r, c)
		untrue.Store(&forgedArchiveSnapshot{liar, data, proof})
		r.Start(away)
		checkSameLogs(t, r, c)
	})
}
