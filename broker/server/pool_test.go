package server

import (
	"context"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func TestSilentPoolHostIsRemovedOnlyAfterLeaderHasWaitedTheFullTimeout(t *testing.T) {
	p := &brokertest.Pools{Cloud: brokertest.NewProvider(t, "cloud")}
	p.PoolKey, _ = brokertest.PrivateKey(t)
	s := newTestBroker(t, p.AddTo, nil)
	p.Deployment = s.deployment
	s.mustSubmit(p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0))
	s.mustSubmit(p.Enrol(p.ByInstance(p.Cloud, "1"), "web-1", brokertest.Key(t), 0))

	var silent silences
	pause := policy.DefaultSilence.Std() / poolRounds
	rounds := func(n int, want ...statement.HostName) {
		t.Helper()
		for range n {
			s.server.hostStates.put("web-1", receivedState{state: readyState(), at: time.Now()})
			silent, _ = s.server.lookForPoolHosts(t.Context(), silent, pause)
		}
		var listed []statement.HostName
		s.must(s.server.cluster.ReadLinearizable(t.Context(), func(state *fsm.State) {
			for _, h := range state.Hosts() {
				listed = append(listed, h.Name)
			}
		}))
		if !slices.Equal(listed, want) {
			t.Fatalf("listed: %v, want %v", listed, want)
		}
	}
	rounds(poolRounds, "app-1", "db1", "web-1", "web1")
	s.server.peer = follower{}
	rounds(3*poolRounds, "app-1", "db1", "web-1", "web1")
	s.server.peer = nil
	rounds(poolRounds, "app-1", "db1", "web-1", "web1")
	rounds(1, "db1", "web-1", "web1")
	s.server.lastSeen.set("app-1", 1)
	s.server.lastSeen.set("db1", 1)
	rounds(3*poolRounds, "db1", "web-1", "web1")
	if pooled, other := s.server.lastSeen.of("app-1"), s.server.lastSeen.of("db1"); pooled != 0 || other != 1 {
		t.Errorf("long after: app-1 was seen at %d, db1 at %d", pooled, other)
	}
}

// follower is a Peer for a broker that is not the leader.
type follower struct{ Peer }

func (follower) ReadLinearizableAsLeader(context.Context, func(*fsm.State)) error {
	return fsm.ErrNotLeader
}
