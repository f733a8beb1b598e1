package main

import (
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

// everyBrokerKnowsAHostsState checks that all brokers show the state that web1 sends to one of them, also after an
// election. When that broker dies, the host must appear as silent until it connects to another.
func everyBrokerKnowsAHostsState(t *testing.T, r *testCluster) {
	var feed hoststate.Feed
	connect := func(to statement.BrokerName) {
		client, err := api.NewClient(api.Config{Policy: r.deployment.Chain.Current(), Identity: r.host,
			Address: r.brokers[to].address})
		r.must(err)
		stream, err := untilAnswered(func() (*api.Stream, error) { return client.WatchAsHost(t.Context(), nil, &feed) })
		r.must(err)
		t.Cleanup(stream.Close)
	}
	wantEverywhere := func(id string) {
		t.Helper()
		for _, name := range r.names {
			dave := r.at(name, "dave")
			r.waitFor(string(name)+" shows "+id, func() bool {
				if r.brokers[name].cmd == nil {
					return true
				}
				feed.Publish(hoststate.State{Mode: statement.Enforcing,
					Findings: []hoststate.Finding{hoststate.RefusesEverything(id, "it is so", "mend it")}})
				views, err := dave.HostStates(t.Context(), "")
				return err == nil && len(views) == 1 && views[0].State.Findings[0].ID == id
			})
		}
	}
	first := r.leader()
	connect(first)
	wantEverywhere("at the leader")
	r.kill(first)
	views, err := untilAnswered(func() ([]api.HostStateView, error) { return r.as("dave").HostStates(t.Context(), "") })
	if err != nil || (len(views) > 0 && !views[0].Silent) {
		t.Errorf("without its broker: %+v, %v", views, err)
	}
	r.start(first)
	r.must(r.waitUntilAnswers(first))
	connect(r.follower())
	wantEverywhere("at a follower")
}
