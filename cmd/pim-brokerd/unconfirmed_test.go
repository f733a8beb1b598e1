package main

import (
	"testing"

	"pim-ssh/broker"
)

func TestMetricsCountRevocationsThatHostsHaveNotConfirmed(t *testing.T) {
	r := newTestCluster(t)
	sum := r.serveMetrics()
	asked := r.newRequest("alice")
	r.submitUntilTaken(asked)
	r.submitUntilTaken(r.returnOf("alice", asked))
	r.waitFor("the end on all three brokers", func() bool { return sum("pim_broker_revocations_unconfirmed") == 3 })
	grant, err := r.as("alice").Grant(t.Context(), string(broker.StemOf(asked.Hash()).Grant()))
	r.must(err)
	for metric, want := range map[string]float64{
		`pim_broker_hosts_unconfirmed{listing="enrolled"}`: 1,
		`pim_broker_hosts_unconfirmed{listing="dropped"}`:  0,
		"pim_broker_unconfirmed_until_timestamp_seconds":   float64(grant.Until),
	} {
		if got := sum(metric) / 3; got != want {
			t.Errorf("%s is %v, want %v", metric, got, want)
		}
	}
}
