package main

import (
	"errors"
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/pam/finding"
)

func (s samples) byName() map[string]float64 {
	values := map[string]float64{}
	for _, sample := range s {
		values[sample.Name] = sample.Value
	}
	return values
}

func TestMetricsShowHostAsNotGrantingOnlyWhenTheAgentHasHalted(t *testing.T) {
	findings := []finding.Finding{{Kind: "other_way"}, {Kind: "other_way", Accepted: true}, {Kind: finding.Unfit}}
	cutOff := hoststate.State{Findings: []hoststate.Finding{hoststate.RefusesEverything("contact_stale", "", "")}}
	for halt, granting := range map[error]float64{nil: 1, errors.New("the policy has forked"): 0} {
		var s samples
		scrapeState(&s, halt, findings, cutOff)
		want := map[string]float64{"pim_host_granting": granting, "pim_host_granting_all_roles": 0,
			"pim_host_findings": 1, "pim_host_conditions": 1}
		if got := s.byName(); !maps.Equal(got, want) {
			t.Errorf("halt %v: %v, want %v", halt, got, want)
		}
	}
}

// 0.2.0 served those of Prometheus's collector.
func TestProcessMetricsMatchPrometheusCollector(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{Namespace: "pim"}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var s samples
	s.addProcess()
	ours := s.byName()
	if len(ours) != len(families) {
		t.Errorf("%d metrics, want %d: %v", len(ours), len(families), ours)
	}
	for _, family := range families {
		metric := family.GetMetric()[0]
		want := metric.GetGauge().GetValue() + metric.GetCounter().GetValue()
		// the two were not read at the same moment, but a wrong unit shows
		if got, has := ours[family.GetName()]; !has || got > 4*want+100 || want > 4*got+100 {
			t.Errorf("%s is %v, want about %v", family.GetName(), got, want)
		}
	}
}
