package health

import (
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
)

// publish computes the host's state and sends it to the brokers every two seconds, until ctx ends. If the agent hangs,
// these updates stop, and the brokers treat the host as not responding.
func (m *Monitor) publish(ctx context.Context) {
	reporter := stateReporter{m: m}
	for {
		now := m.assess()
		m.c.Publish(m.stateOf(now))
		if m.c.Checks.Rest != nil {
			reporter.report(now)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.c.Changed:
		case <-m.c.Clock.Tick(hoststate.Every):
		}
	}
}

// State returns what this host tells brokers about itself now.
func (m *Monitor) State() hoststate.State { return m.stateOf(m.assess()) }

// assessment is the full result of evaluating the host's health. Brokers receive a truncated version, hoststate.State.
type assessment struct {
	mode     statement.Mode
	checking bool // the checks have not finished since the agent started, or since the host's mode or roles changed
	untried  bool // the host is in observe mode, and has had no dry run of enforce yet
	applying bool // the host enforces, and has not applied the newest revision yet
	reaches  []statement.BrokerName
	findings []effect
	checked  []finding.Finding // the subset of findings that came from doctor's checks

	refusesP384 bool
}

// byDoctor reports whether a finding was produced by one of package doctor's checks, as opposed to being noticed by the
// agent itself.
func (s assessment) byDoctor(c effect) bool { return slices.Contains(s.checked, c.Finding) }

func (m *Monitor) assess() assessment {
	now := assessment{mode: m.mode(), applying: m.c.Agent.IsApplyingPolicy(), checking: !m.IsChecked()}
	var rest []finding.Finding

	m.mu.Lock()
	now.reaches = m.reaches
	now.refusesP384 = m.refusesP384
	if m.restMode == now.mode {
		rest = m.rest
	}
	if now.mode == statement.Observing {
		rest = slices.Concat(m.trial, rest)
		now.untried = m.c.Checks.Trial != nil && !m.tried
	}
	now.checking = now.checking || (m.c.Checks.Rest != nil && m.restMode != now.mode)
	m.mu.Unlock()

	// Take the snapshot after IsChecked, so that it has the findings of that check.
	s := m.c.Agent.Snapshot()
	if now.mode == statement.Observing {
		s.Findings = ledger.Findings{} // these findings date from when the host was enforcing
	}
	// Leave out the findings that host.yaml accepts. They are reported separately; see AcceptedPrivileges.
	now.checked = slices.DeleteFunc(slices.Concat(s.Findings.All, rest), func(f finding.Finding) bool {
		return f.Accepted || f.Kind == finding.Warning
	})
	now.findings = effectsOf(s, slices.Concat(now.checked, m.c.Agent.OwnFindings(), CheckSkew(s.Skew)))
	return now
}

// CheckSkew returns a finding if this host's clock differs too much from a broker's.
func CheckSkew(skew statement.Seconds) []finding.Finding {
	if max(skew, -skew) <= maxHarmlessSkew {
		return nil
	}
	return []finding.Finding{finding.New(finding.ClockSkew, "clock", fmt.Sprintf(statement.SkewText, skew),
		"run timedatectl on this host and on the brokers, and correct the clock that is wrong")}
}

// stateOf converts an assessment to a State, truncated to the size that brokers accept.
func (m *Monitor) stateOf(now assessment) hoststate.State {
	state := hoststate.State{Mode: now.mode, Version: m.c.Version, PolicyVersion: policy.Version, Reaches: now.reaches,
		Checking: now.checking || now.untried || now.applying, More: max(0, len(now.findings)-hoststate.MaxFindings),
		RefusesP384: now.refusesP384}
	short := func(s string) string { return text.Shorten(text.Printable(s), hoststate.MaxFindingText) }
	for _, c := range now.findings[:len(now.findings)-state.More] {
		sent := hoststate.Finding{ID: short(string(c.ID)), Where: short(c.Where), What: short(c.What), Next: short(c.Next),
			AllRoles: c.AllRoles || len(c.Roles) > hoststate.MaxFindingRoles, WayPast: now.byDoctor(c) && c.IsBypass()}
		sent.Unrecorded = c.Unrecorded[:min(len(c.Unrecorded), hoststate.MaxFindingRoles)]
		for _, part := range c.Parts {
			sent.Refuses = append(sent.Refuses, string(part))
		}
		if c.ID == finding.ProviderUnreachable || c.ID == finding.KeyfetchDown {
			sent.Issuer = statement.IssuerName(c.Where)
		}
		if !sent.AllRoles {
			sent.Roles = c.Roles
		}
		state.Findings = append(state.Findings, sent)
	}
	return state
}
