package server

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// unsureLeader is a Peer for a broker that believes it is the leader, but may have lost the leadership.
type unsureLeader struct {
	lost atomic.Bool
	s    *Server
}

// Leader always reports that this broker is the leader.
func (d *unsureLeader) Leader(context.Context) (policy.Broker, bool, error) {
	return policy.Broker{}, true, nil
}

// ReadLinearizableAsLeader fails once lost is set.
func (d *unsureLeader) ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error {
	if d.lost.Load() {
		return broker.Refusef(broker.Unavailable, "", "this broker does not lead: %w", fsm.ErrNotLeader)
	}
	return d.s.cluster.ReadLinearizable(ctx, fn)
}

// A leader may need the very broker that asks before it can be sure to lead.
func TestBrokerServesAuditLogHashToPeersEvenWithoutALeader(t *testing.T) {
	d := &unsureLeader{}
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		d.s = server
		server.peer = d
	})
	own, err := api.SelfSigned(rand.Reader, s.deployment.BrokerKey)
	s.must(err)
	peers := api.NewPeers(&own)
	defer peers.Close()
	b1 := s.deployment.Chain.Current().Brokers["b1"]
	d.lost.Store(true)
	want, err := s.node.Sum(3)
	s.must(err)
	if have, err := peers.Sum(t.Context(), b1, 3); err != nil || have != want {
		t.Errorf("its sum is %s, %v", have, err)
	}
	if _, err := peers.Sum(t.Context(), b1, 4); broker.KindOf(err) != broker.Missing {
		t.Errorf("the sum of more events than there are: %v", err)
	}
	if _, err := peers.Index(t.Context(), b1); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("but it answers how many events there are: %v", err)
	}
	if sum, err := api.NewPeers(nil).Sum(t.Context(), b1, 3); broker.KindOf(err) != broker.Denied ||
		sum != (statement.Hash{}) {
		t.Errorf("a caller without a key gets %v", err)
	}
}
