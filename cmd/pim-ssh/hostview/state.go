package hostview

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// maxRefusals is the maximum number of hosts or causes to list when explaining why a grant would be refused.
const maxRefusals = 5

// readStates returns the live state of the named hosts, or of all hosts if none is named. The result is empty if the
// user may not see states.
func readStates(ctx context.Context, c *cli.Connection,
	only ...statement.HostName) (map[statement.HostName]api.HostStateView, error) {
	if !c.Oversees() {
		return nil, nil
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	views, err := brokers.HostStatesOf(ctx, only...)
	if err != nil {
		return nil, err
	}

	states := map[statement.HostName]api.HostStateView{}
	for _, view := range views {
		states[view.Host] = view
	}
	return states, nil
}

// setLive fills in h from the live state that the host keeps sending to its broker.
func (h *Host) setLive(view api.HostStateView) {
	h.live = true
	h.Fresh = !view.Silent
	h.setState(view.State)
}

// setReported fills in h from the host's last readiness report. A host that no broker has seen recently is marked as
// silent, whatever it reported.
func (h *Host) setReported(last broker.Readiness) {
	state := hoststate.FromReport(last)
	h.ReportedAt = last.At
	if !h.Fresh {
		state.Findings = append(state.Findings, hoststate.Silent("no broker has seen it for over a minute"))
	}
	h.setState(state)
	h.Count = last.Items
}

func (h *Host) setState(state hoststate.State) {
	h.Mode = state.Mode
	h.Version = state.Version
	h.PolicyVersion = state.PolicyVersion
	h.RefusesP384 = state.RefusesP384
	h.Checking = state.Checking
	h.Count = len(state.Findings) + state.More
	h.Refusals = lists.Keep(state.Findings,
		func(c hoststate.Finding) bool { return len(c.Refuses) > 0 })
	h.stateFindings = state.Findings
	h.Ready = new(h.Count == 0 && !state.Checking && h.HardLimitUntil == 0)
	h.Granting = new(state.Granting())
}

// ReadReadiness fills in a host's findings from its live state, or from its last signed report if it has no live state.
func ReadReadiness(ctx context.Context, c *cli.Connection, host *Host) error {
	report, err := readSignedReadiness(ctx, c, *host)
	if err != nil {
		return err
	}

	if host.live {
		states, err := readStates(ctx, c, host.Name)
		if err != nil {
			return err
		}
		if view, known := states[host.Name]; known {
			host.setLive(view)
			host.setFindings(view.State, report)
			return nil
		}
	}

	if report.What != "" {
		host.setReported(broker.Readiness{At: report.At, Items: len(report.Items),
			Mode: report.Mode, Version: report.Version})
		host.setFindings(hoststate.State{Mode: report.Mode, Findings: host.Refusals, More: len(report.Items)},
			report)
	}
	return nil
}

// readSignedReadiness returns a host's last report of its mode and findings; the zero report if it has made none.
func readSignedReadiness(ctx context.Context, c *cli.Connection, host Host) (statement.Report, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return statement.Report{}, err
	}
	shown, err := brokers.HostReports(ctx, host.Name)
	if err != nil {
		return statement.Report{}, err
	}
	report, err := host.Enrolled.Report(shown.Readiness, statement.HostReady)
	if err != nil {
		return statement.Report{}, fmt.Errorf("cannot verify the report from %s that a broker sent: %w", host.Name, err)
	}
	return report, nil
}

// setFindings fills in h.Findings, the list of problems on the host. There are two sources: state is current but
// unsigned, while report is signed by the host but may be older. The findings come from state. If that list was
// truncated, it is filled up from report.
//
// Any other findings in report go to h.onlySigned. Either they have been fixed since the report, or a broker is hiding
// them.
func (h *Host) setFindings(state hoststate.State, report statement.Report) {
	h.Findings = nil
	h.fixes = nil
	others := slices.Clone(report.Items)
	for _, c := range state.Findings {
		place := c.ID + ": " + c.Where + ": "
		h.Findings = append(h.Findings, place+strings.TrimPrefix(c.What, c.Where+": "))
		h.fixes = append(h.fixes, c.Next)
		others = slices.DeleteFunc(others, func(item string) bool { return strings.HasPrefix(item, place) })
	}
	named := min(max(state.More, 0), len(others))
	h.Findings = append(h.Findings, others[:named]...)
	h.onlySigned = others[named:]
	if state.More > named {
		h.Findings = append(h.Findings, fmt.Sprintf("and %d more: pim-hostd doctor", state.More-named))
	}

	if report.Mode != "" && report.Mode != state.Mode {
		h.onlySigned = append(h.onlySigned, "its mode was "+string(report.Mode))
	}
}

// WarnOfSignedOnly warns about problems that are in a host's last signed report, but not in the current status that
// brokers show. That status is unsigned, so a broker could be hiding the problems.
func WarnOfSignedOnly(c *cli.Connection, h Host) {
	if len(h.onlySigned) > 0 {
		c.Term.Warn("the last report that %s signed has these lines, but the brokers no longer show them; if this "+
			"persists, run on the host: pim-hostd doctor", h.Name)
		c.Term.WarnSome(h.onlySigned, "pim-ssh audit list")
	}
}

// readyText returns the text of the READY column.
func (h Host) readyText() string {
	switch {
	case len(h.Refusals) > 0:
		return "no: " + h.Refusals[0].ID
	case h.HardLimitUntil != 0:
		return "at daily ceiling"
	case h.Ready == nil:
		return "-"
	case h.Count > 0:
		return text.Count(h.Count, "finding")
	case h.Checking:
		return "checking"
	// Do not say "ready to enforce" without a live status, because a report may not include a trial run of
	// pim-hostd enforce.
	case h.Mode == statement.Observing && !h.live:
		return "no finding"
	case h.Mode == statement.Observing:
		return "ready to enforce"
	default:
		return "ready"
	}
}

// WarnOfRefusingHosts warns about hosts that have stopped responding, or that would refuse a grant now. It returns true
// if it printed a warning. Hosts for which the brokers have no live status are not checked.
func WarnOfRefusingHosts(ctx context.Context, c *cli.Connection) bool {
	states, err := readStates(ctx, c)
	if err != nil {
		c.Term.Warn("cannot check whether hosts are silent or refuse grants: %v; try: pim-ssh host list", err)
		return true
	}

	var all []Host
	for _, name := range lists.SortedKeys(states) {
		host := Host{Name: name}
		host.setLive(states[name])
		all = append(all, host)
	}
	return warnOfRefusals(c, all)
}

// warnOfRefusals prints why hosts would refuse a grant and how to fix it, once per finding ID. It reports whether any
// host would refuse.
func warnOfRefusals(c *cli.Connection, all []Host) bool {
	var firsts []Host
	names := map[string][]statement.HostName{}
	for _, h := range all {
		if len(h.Refusals) == 0 {
			continue
		}
		id := h.Refusals[0].ID
		names[id] = append(names[id], h.Name)
		if len(names[id]) == 1 {
			firsts = append(firsts, h)
		}
	}

	for _, h := range firsts[:min(len(firsts), maxRefusals)] {
		cause := h.Refusals[0]
		if cause.ID == hoststate.SilentID {
			c.Term.Warn("%s is not responding: %s; on that host, try: %s", h.Name, cause.What, cause.Next)
			c.Term.Warn("  it may miss new grants and revocations; if its agent still works, existing grants work " +
				"until their role's offline limit")
		} else {
			c.Term.Warn("%s refuses %s: %s; %s", h.Name, refusedText(cause), cause.What, nextStep("try", cause.Next))
		}
		if others := names[cause.ID][1:]; len(others) > 0 {
			c.Term.Warn("  %s also affects: %s", cause.ID, summary.Some(others, ", "))
		}
	}

	if len(firsts) > maxRefusals {
		c.Term.Info("to see the other causes, run pim-ssh host list, then pim-ssh host show HOST")
	}
	return len(firsts) > 0
}

// WarnOfHardLimits warns about hosts that have sent as many reports as they may in one day, so that their further
// activity is missing from the audit log. This information comes from the brokers, not from the hosts.
func WarnOfHardLimits(c *cli.Connection, all ...Host) {
	var names []statement.HostName
	var until statement.Time
	for _, h := range all {
		if h.HardLimitUntil != 0 {
			names = append(names, h.Name)
			until = max(until, h.HardLimitUntil)
		}
	}
	if len(names) == 0 {
		return
	}

	c.Term.Warn("%s reached the daily ceiling of reports: until %s, logins and sudo runs there still work but are "+
		"missing from the audit log", summary.Some(names, ", "), c.Time(until))
	c.Term.Warn("  to find what reports so often, run on the host: journalctl -u pim-hostd; stewards can raise " +
		"daily_budget.host in the policy")
}

// findingGroup is a problem that one or more hosts have in common; see groupFindings. It holds the first host's finding
// as an example, and the names of all affected hosts.
type findingGroup struct {
	hoststate.Finding
	key   string
	hosts []statement.HostName
}

// groupFindings groups the hosts' findings by keyOf, in order of first appearance.
func groupFindings(all []Host, keyOf func(hoststate.Finding) (key string, isWanted bool)) (groups []*findingGroup) {
	byKey := map[string]*findingGroup{}
	for _, h := range all {
		for _, f := range h.stateFindings {
			key, isWanted := keyOf(f)
			if !isWanted {
				continue
			}
			if byKey[key] == nil {
				byKey[key] = &findingGroup{Finding: f, key: key}
				groups = append(groups, byKey[key])
			}
			byKey[key].hosts = append(byKey[key].hosts, h.Name)
		}
	}
	return groups
}

func compareKeys(a, b *findingGroup) int { return strings.Compare(a.key, b.key) }

// warnOfProviders prints one warning per identity provider, listing the hosts that cannot fetch its keys.
func warnOfProviders(c *cli.Connection, all []Host) {
	groups := groupFindings(all, func(f hoststate.Finding) (string, bool) { return string(f.Issuer), f.Issuer != "" })
	slices.SortFunc(groups, compareKeys)
	for _, g := range groups {
		c.Term.Warn("%s: %s; try: %s", summary.Some(g.hosts, ", "), g.What, g.Next)
	}
}

// diskLines says which hosts have a failing disk. Hosts with the same kind of failure share a line.
func diskLines(all []Host) (lines []string) {
	groups := groupFindings(all, func(f hoststate.Finding) (string, bool) { return f.ID, f.IsAboutDisk() })
	slices.SortFunc(groups, compareKeys)
	for _, g := range groups {
		lines = append(lines, fmt.Sprintf("%s on %s: %s; on the host, try: %s", g.ID,
			summary.Some(slices.Compact(g.hosts), ", "), g.What, g.Next))
	}
	return lines
}

// unrecordedLines returns warnings about hosts that cannot record sessions, yet allow them under a role with `record:
// true`. Hosts with the same cause and roles share a line.
func unrecordedLines(all []Host) (lines []string) {
	groups := groupFindings(all, func(f hoststate.Finding) (string, bool) {
		return f.ID + " " + cli.List(f.Unrecorded), len(f.Unrecorded) > 0
	})
	for _, g := range groups {
		lines = append(lines, fmt.Sprintf("sessions under %s can run unrecorded on %s: %s; on the host, try: %s",
			cli.List(g.Unrecorded), summary.Some(slices.Compact(g.hosts), ", "), g.What, g.Next))
	}
	return lines
}

// refusedText describes what a host refuses because of a finding, and under which roles.
func refusedText(c hoststate.Finding) string {
	what := strings.Join(c.Refuses, " and ")
	if len(c.Refuses) > 2 {
		what = "everything"
	}
	if c.AllRoles {
		return what
	}
	return what + " under " + cli.List(c.Roles)
}

// WhyBlocksFail explains why the host might still accept a blocked key. It returns "" if blocks take effect there
// immediately.
func (h Host) WhyBlocksFail() string {
	switch {
	case h.Mode == "":
		return "has not reported whether it enforces the policy"
	case h.Mode != statement.Enforcing:
		return "is in observe mode"
	case !h.Fresh:
		return "has no contact with the brokers"
	case !h.live:
		return "has not sent its status to the brokers"
	}
	return ""
}
