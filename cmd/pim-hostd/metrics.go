package main

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"pim-ssh/broker/hoststate"
	"pim-ssh/cmd/metrics"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/finding"
)

// agentMetrics is ready while grants may start on this host.
func agentMetrics(a *agent.Agent, config metrics.Config) metrics.Server {
	return metrics.Server{Config: config, Log: a.Log,
		Collectors: []prometheus.Collector{metrics.Func(func(s metrics.Scrape) { scrapeAgent(s, a) })},
		Ready:      func(context.Context) error { return a.Snapshot().Halt }}
}

// scrapeState adds what is wrong on this host. A critical rule rings for pim_host_granting, so it is 0 only while the
// host itself has halted, and not while brokers are away.
func scrapeState(s metrics.Scrape, halt error, findings []finding.Finding, state hoststate.State) {
	s.Flag("pim_host_granting", "Grants may start here.", halt == nil)
	_, refuses := state.Refusal()
	s.Flag("pim_host_granting_all_roles", "A new grant of every role would start here now.", !refuses)
	var ways float64
	for _, f := range findings {
		if f.IsWayPast() {
			ways++
		}
	}
	s.Add("pim_host_findings", "Ways past the grants that nobody has accepted.", ways)
	byID := map[string]float64{}
	for _, c := range state.Findings {
		byID[c.ID]++
	}
	for id, n := range byID {
		s.Add("pim_host_conditions", "What is wrong here, by the ids of pim-hostd doctor.", n, "id", id)
	}
}

func scrapeAgent(s metrics.Scrape, a *agent.Agent) {
	now := a.Snapshot()
	var open float64
	for _, v := range a.Ledger.Grants() {
		if v.Gate.RLock(); v.Opened != nil {
			open++
		}
		v.Gate.RUnlock()
	}
	a.Ledger.RLock()
	skew := a.Ledger.Skew
	a.Ledger.RUnlock()
	a.Spool.Lock()
	waiting := a.Reports.Count
	a.Spool.Unlock()
	s.Add("pim_host_build_info", "The version.", 1, "version", version)
	s.Flag("pim_host_enforcing", "This host enforces grants.", enforce.Enforcing())
	scrapeState(s, now.Halt, now.Findings.All, a.HostState())
	s.Add("pim_host_grants_open", "Open windows.", open)
	s.Add("pim_host_policy_revision", "The revision in force here.", float64(now.Chain.Ref().Revision))
	s.Add("pim_host_contact_timestamp_seconds", "When a broker was last heard.", float64(now.Contact.Wall))
	s.Add("pim_host_clock_skew_seconds", "How far this clock is ahead of that broker's.", float64(skew))
	s.Add("pim_host_reports_waiting", "Reports that no broker has yet.", float64(waiting))
	s.Limits("pim_host_limit_used_ratio", a.LimitsUsed(), a.Spool.Path())
	s.Add("pim_host_sessions_total", "Logins and sudo runs under grants.", float64(a.Reports.Sessions.Load()))
	s.Add("pim_host_refusals_total", "Refusals of the agent.", float64(a.Reports.Refusals.Load()))
}
