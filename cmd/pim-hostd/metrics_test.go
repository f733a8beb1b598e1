package main

import (
	"errors"
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"pim-ssh/broker/hoststate"
	"pim-ssh/cmd/metrics"
	"pim-ssh/pam/finding"
)

func TestOnlyAHaltCountsAsNotGranting(t *testing.T) {
	findings := []finding.Finding{{Kind: "other_way"}, {Kind: "other_way", Accepted: true}, {Kind: finding.Unfit}}
	cutOff := hoststate.State{Findings: []hoststate.Finding{hoststate.RefusesEverything("contact_stale", "", "")}}
	for halt, granting := range map[error]float64{nil: 1, errors.New("the policy has forked"): 0} {
		registry := prometheus.NewRegistry()
		registry.MustRegister(metrics.Func(func(s metrics.Scrape) { scrapeState(s, halt, findings, cutOff) }))
		families, err := registry.Gather()
		got := map[string]float64{}
		for _, family := range families {
			got[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
		}
		want := map[string]float64{"pim_host_granting": granting, "pim_host_granting_all_roles": 0,
			"pim_host_findings": 1, "pim_host_conditions": 1}
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("halt %v: %v, %v, want %v", halt, got, err, want)
		}
	}
}
