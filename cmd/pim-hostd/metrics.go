package main

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/report"
	"pim-ssh/pam/uplink/link"
)

// metricsConfig is the metrics section of host.yaml.
type metricsConfig struct {
	Listen string `yaml:"listen"` // empty disables the server
	Cert   string `yaml:"cert"`
	Key    string `yaml:"key"`
}

// serveMetrics serves the agent's metrics until ctx ends. The agent has no network, so the pim-uplink process listens
// for it. After an error, serveMetrics logs it and retries, because the agent can work without metrics.
func serveMetrics(ctx context.Context, scrape func() link.Metrics, config metricsConfig, log *slog.Logger) {
	if config.Listen == "" {
		return
	}
	for logged := ""; ; {
		at, err := config.endpoint()
		if err == nil {
			err = uplink.ServeMetrics(ctx, at, scrape)
		}
		if ctx.Err() != nil {
			return
		}
		if why := err.Error(); why != logged {
			log.Error("cannot serve metrics", "listen", config.Listen, "error", err)
			logged = why
		}
		if !backoff.Sleep(ctx, 2*time.Second) {
			return
		}
	}
}

// endpoint returns the address, TLS certificate and key with which pim-uplink serves metrics. The agent reads the two
// files, because pim-uplink's account is not allowed to.
func (c metricsConfig) endpoint() (at link.Endpoint, err error) {
	at.Listen = c.Listen
	if c.Cert == "" {
		return at, nil
	}
	if at.Cert, err = bounded.ReadFile(c.Cert); err == nil {
		at.Key, err = bounded.ReadFile(cmp.Or(c.Key, c.Cert))
	}
	return at, err
}

// samples collects the metrics for one scrape.
type samples []link.Sample

// add adds one value. label is optional, and is a label's name followed by its value.
func (s *samples) add(name, help string, value float64, label ...string) {
	*s = append(*s, link.Sample{Name: name, Help: help, Value: value, Label: label})
}

// flag adds 1 for true and 0 for false.
func (s *samples) flag(name, help string, is bool) { s.add(name, help, map[bool]float64{true: 1}[is]) }

// addLimits adds how close the agent is to each of its limits, as a fraction. It also adds how full the disk with the
// agent's state directory is.
func (s *samples) addLimits(name string, used map[string]float64) {
	for limit, share := range used {
		s.add(name, program.LimitHelp, share, "limit", limit)
	}
	if share, known := program.DiskUsed(agentDirPath); known {
		s.add(name, program.LimitHelp, share, "limit", "disk")
	}
}

// scrapeState adds the metrics about problems on this host.
//
// A value of 0 for pim_host_granting triggers a critical alert. So that metric is 0 only if the host itself has stopped
// accepting grants, and not if the brokers are merely unreachable.
func scrapeState(s *samples, halt error, findings []finding.Finding, state hoststate.State) {
	s.flag("pim_host_granting", "Whether grants can be used on this host.", halt == nil)
	_, refuses := state.Refusal()
	s.flag("pim_host_granting_all_roles", "Whether a new grant of any role would work on this host now.", !refuses)
	var ways float64
	for _, f := range findings {
		if f.IsBypass() {
			ways++
		}
	}
	s.add("pim_host_findings", "Number of ways to bypass grants that host.yaml does not accept.", ways)
	byID := map[string]float64{}
	for _, c := range state.Findings {
		byID[c.ID]++
	}
	for id, n := range byID {
		s.add("pim_host_conditions", "Problems on this host, by the finding id that pim-hostd doctor shows.", n, "id", id)
	}
}

func (s *samples) addRecordings(r sealing.Stats) {
	s.add("pim_host_recorders", "Number of connected session recorders.", float64(r.Streams))
	s.add("pim_host_pieces_waiting_bytes", "Bytes of recording chunks that are waiting to be sent to a broker.", float64(r.WaitingBytes))
	s.add("pim_host_pieces_sealed_total", "Recording chunks that were encrypted and signed.", float64(r.Sealed))
	s.add("pim_host_pieces_refused_total", "Recording chunks that the brokers refused permanently.", float64(r.Refused))
	s.add("pim_host_recording_gaps_total", "Gaps in session recordings.", float64(r.Gaps))
}

// scrapeAgent returns all of the agent's metrics. The result's Ready field is true unless the host has stopped
// accepting grants.
func scrapeAgent(a *agent.Agent, reports report.Stats, recordings sealing.Stats, state hoststate.State) link.Metrics {
	s := new(samples)
	now := a.Snapshot()
	used := a.LimitsUsed()
	used["reports"] = reports.Used
	used["recordings"] = recordings.Used
	s.add("pim_host_build_info", "The version of pim-hostd.", 1, "version", version)
	s.flag("pim_host_enforcing", "Whether this host enforces grants.", enforce.Enforcing())
	scrapeState(s, now.Stopped, now.Findings.All, state)
	s.add("pim_host_grants_open", "Number of grants that are active on this host.", float64(a.OpenGrants()))
	s.add("pim_host_policy_revision", "The policy revision in effect on this host.", float64(now.Chain.Ref().Revision))
	s.add("pim_host_contact_timestamp_seconds", "Time of the last contact with a broker.", float64(now.Contact.Wall))
	s.add("pim_host_clock_skew_seconds", "How far this host's clock is ahead of the last broker that answered.", float64(now.Skew))
	s.add("pim_host_reports_waiting", "Reports that are waiting to be sent to a broker.", float64(reports.Waiting))
	s.addLimits("pim_host_limit_used_ratio", used)
	s.add("pim_host_sessions_total", "Logins and sudo runs under grants.", float64(reports.Sessions))
	s.add("pim_host_refusals_total", "Logins and sudo runs that the agent refused.", float64(reports.Refusals))
	s.addRecordings(recordings)
	s.addProcess()
	return link.Metrics{Ready: now.Stopped == nil, Samples: *s}
}
