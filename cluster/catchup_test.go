package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/transport"
)

// senders counts how often each broker is asked for events while another catches up, and controls which brokers send
// altered events.
type senders struct {
	mu    sync.Mutex
	asked map[statement.BrokerName]int
	lie   map[statement.BrokerName]bool
}

func newSenders() *senders {
	return &senders{asked: map[statement.BrokerName]int{}, lie: map[statement.BrokerName]bool{}}
}

func (s *senders) shape() clustertest.Setup {
	return clustertest.Setup{Peers: func(honest transport.Peers) transport.Peers { return countingPeers{honest, s} }}
}

// set makes exactly the given brokers send altered events from now on.
func (s *senders) set(liars ...statement.BrokerName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.lie)
	for _, name := range liars {
		s.lie[name] = true
	}
}

func (s *senders) times() (all int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.asked {
		all += n
	}
	return all
}

// countingPeers wraps one broker's calls to its peers, and applies the settings in senders to them.
type countingPeers struct {
	transport.Peers
	senders *senders
}

// Events fetches events and counts the call. If the sender is set to lie, it flips a bit in the last event.
func (a countingPeers) Events(ctx context.Context, from statement.BrokerName, index uint64) ([][]byte, error) {
	events, err := a.Peers.Events(ctx, from, index)
	a.senders.mu.Lock()
	defer a.senders.mu.Unlock()
	a.senders.asked[from]++
	if a.senders.lie[from] && len(events) > 0 {
		altered := bytes.Clone(events[len(events)-1]) // copy first, because the sender shares these bytes
		altered[len(altered)/2] ^= 1
		events = append(slices.Clone(events[:len(events)-1]), altered)
	}
	return events, err
}

// leaveFollowerBehind stops a follower and returns its name. The other brokers then log 20 events and truncate their raft
// logs, so the follower can only catch up from a snapshot.
func leaveFollowerBehind(r *clustertest.Cluster) (away statement.BrokerName) {
	away = r.Followers()[0]
	r.FileAnywhere()
	r.Stop(away)
	for range 20 {
		r.FileAnywhere()
	}
	truncateRaftLogs(r)
	return away
}

// TestLaggingBrokerCanFetchMissingEventsFromAnyOtherBroker has the leader cut its raft log while a follower is away:
// the snapshot that it is sent holds no history. It may get the events from anybody, and believes nobody.
func TestLaggingBrokerCanFetchMissingEventsFromAnyOtherBroker(t *testing.T) {
	for name, c := range map[string]struct{ lies bool }{
		"from any broker":                {},
		"though another one alters them": {lies: true},
	} {
		t.Run(name, func(t *testing.T) {
			sent := newSenders()
			clustertest.WithCluster(t, 3, sent.shape(), func(t *testing.T, r *clustertest.Cluster) {
				away := leaveFollowerBehind(r)
				leader := r.Leader()
				other := slices.DeleteFunc(r.Followers(), func(n statement.BrokerName) bool { return n == away })[0]
				_, all := r.State(leader)
				r.WaitFor("the other one has it all", func() bool { return r.Node(other).Status().Events >= all })
				if c.lies {
					sent.set(other)
				}
				r.Start(away)
				r.CheckAgreement()
				convicted := r.Logged(away, "sent ALTERED events")
				r.Stop(away)
				r.Start(away)
				r.Ready(away)
				sent.mu.Lock()
				defer sent.mu.Unlock()
				switch {
				case c.lies && sent.asked[other] > 0 && (sent.asked[leader] == 0 || !convicted):
					t.Errorf("the leader was asked %d times, and nothing was said", sent.asked[leader])
				case sent.asked[other] == 0 && sent.asked[leader] == 0:
					t.Errorf("nobody was asked")
				case !c.lies && sent.asked[other] > 0 && sent.asked[leader] > 0:
					t.Errorf("the leader was asked %d times, though %s has it all", sent.asked[leader], other)
				}
			})
		})
	}
}

// TestCatchUpRejectsAlteredEvents alters what each broker sends, the leader too: its own sum convicts it.
func TestCatchUpRejectsAlteredEvents(t *testing.T) {
	sent := newSenders()
	clustertest.WithCluster(t, 3, sent.shape(), func(t *testing.T, r *clustertest.Cluster) {
		away := leaveFollowerBehind(r)
		// Entries that the leader read before it cut its log could still reach the follower.
		r.WaitFor("the leader to miss its log", func() bool { return r.Logged(r.Leader(), "failed to get log") })
		sent.set(r.Members()...)
		r.Start(away)
		r.WaitFor("it is said", func() bool { return r.Logged(away, "sent ALTERED events") })
		if have := r.Node(away).EventCount(); have > 2 {
			t.Errorf("%d events were taken", have)
		}
		sent.set()
		r.CheckAgreement() // and it goes on by itself
	})
}

// truncateRaftLogs makes every running broker take a raft snapshot and truncate its raft log to one entry.
func truncateRaftLogs(r *clustertest.Cluster) {
	r.Deployment.T.Helper()
	for _, name := range r.Members() {
		node := r.Node(name)
		if node == nil {
			continue
		}
		short := node.Raft().ReloadableConfig()
		short.TrailingLogs = 1
		if err := errors.Join(node.Raft().ReloadConfig(short), node.Raft().Snapshot().Error()); err != nil {
			r.Deployment.T.Fatal(err)
		}
	}
}

// TestUnfinishedSnapshotIsNotUsedAtStart stops a broker in the middle of catching up, after some attempts that failed:
// nothing on its disk may reach further than its events, and what it could start from must still be there.
func TestUnfinishedSnapshotIsNotUsedAtStart(t *testing.T) {
	sent := newSenders()
	clustertest.WithCluster(t, 3, sent.shape(), func(t *testing.T, r *clustertest.Cluster) {
		for _, name := range r.Members() {
			if err := r.Node(name).Raft().Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
		away := leaveFollowerBehind(r)
		sent.set(r.Members()...)
		r.Start(away)
		r.WaitFor("some attempts", func() bool { return sent.times() > 12 }) // six times as many as a disk keeps
		r.Stop(away)
		sent.set()
		r.Start(away)
		r.CheckAgreement()
	})
}
