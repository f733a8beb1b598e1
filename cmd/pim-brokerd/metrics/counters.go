package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server"
)

// Events counts events and alerts. Every broker counts all of the cluster's events, so queries should take the maximum
// over the brokers.
type Events struct {
	events, alerts *prometheus.CounterVec
}

// NewEvents returns counters that are all zero.
func NewEvents() Events {
	e := Events{
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "pim_broker_events_total",
			Help: "Audit log events since this broker started. Each report in a batch counts as one event."}, []string{"kind"}),
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "pim_broker_alerts_total",
			Help: "Alerts raised since this broker started."}, []string{"rule"}),
	}
	for _, kind := range event.Kinds() { // start each series at 0, or increase() would miss its first event
		e.events.WithLabelValues(string(kind))
	}
	for _, rule := range policy.AlertRules() {
		e.alerts.WithLabelValues(string(rule))
	}
	return e
}

// Count counts one event or alert.
func (e Events) Count(row summary.Event) {
	if row.Kind == summary.KindAlert {
		e.alerts.WithLabelValues(row.Detail).Inc()
	} else {
		e.events.WithLabelValues(string(row.Kind)).Add(float64(row.Count()))
	}
}

// TimedCluster wraps a cluster, and measures how long each call to Propose takes.
type TimedCluster struct {
	server.Cluster
	seconds prometheus.Histogram
}

// NewTimedCluster wraps a cluster.
func NewTimedCluster(c server.Cluster) TimedCluster {
	return TimedCluster{c, prometheus.NewHistogram(prometheus.HistogramOpts{Name: "pim_broker_decision_seconds",
		Help:    "Time from verifying a signed message to committing its result, measured on the leader.",
		Buckets: prometheus.ExponentialBuckets(0.001, 2, 14)})}
}

// Propose passes a command to the wrapped cluster, and records how long the call took.
func (c TimedCluster) Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error) {
	defer prometheus.NewTimer(c.seconds).ObserveDuration()
	return c.Cluster.Propose(ctx, command)
}
