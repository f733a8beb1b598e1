package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// limits writes the fields of a role that documents have from version 2 on.
func (y *yamlText) limits(r policy.Role) {
	if len(r.Active) > 0 {
		y.line(2, "active: %s", entries(r.Active))
	}
	for i, f := range r.Fallback {
		if i == 0 {
			y.line(2, "fallback:")
		}
		y.line(3, "- {after: %s, from: %s}", cli.DurationInOneUnit(f.After), list(f.From))
	}
	if r.Factors != (policy.Factors{}) {
		y.line(2, "second_factor: %s", factors(r.Factors))
	}
	if r.ReasonLeast > 0 {
		y.line(2, "reason: {least: %d}", r.ReasonLeast)
	}
	for _, flag := range []struct {
		name string
		set  bool
	}{{"approver_reason", r.ApproverReason}, {"emergency", r.Emergency}, {"plain_key", r.PlainKey}} {
		if flag.set {
			y.line(2, "%s: true", flag.name)
		}
	}
	if r.Ticket != "" {
		y.line(2, "ticket: %s", quoted(r.Ticket))
	}
	if r.Budget != (policy.Budget{}) {
		y.line(2, "budget: %s per %s", cli.DurationInOneUnit(r.Budget.Time), cli.DurationInOneUnit(r.Budget.Per))
	}
	if r.Hours != nil {
		y.line(2, "hours: {zone: %s, weekly: %s}", quoted(r.Hours.Zone), list(weeklySpans(r.Hours.Weekly)))
	}
	if len(r.Networks) > 0 {
		y.line(2, "networks: %s", list(r.Networks))
	}
	if len(r.Groups) > 0 {
		y.line(2, "groups: %s", list(r.Groups))
	}
	if r.RootEquivalent {
		y.line(2, "root_equivalent: true")
	}
	if len(r.Permit) > 0 {
		y.line(2, "permit: %s", list(r.Permit))
	}
	if r.OnFinding != policy.OnFindingContinue {
		y.line(2, "on_finding: %s", r.OnFinding)
	}
	if len(r.OnAlert) > 0 {
		y.line(2, "on_alert:")
	}
	for _, rule := range slices.Sorted(maps.Keys(r.OnAlert)) {
		y.line(3, "%s: %s", rule, r.OnAlert[rule])
	}
	if v := r.Review; v != nil {
		y.line(2, "review: {every: %s, within: %s, by: %s, silence: %s}", cli.DurationInOneUnit(v.Every),
			cli.DurationInOneUnit(v.Within), list(v.By), v.Silence())
	}
	if r.Hook != nil {
		y.line(2, "hook: {url: %s, key: %s}", quoted(r.Hook.URL), quoted(r.Hook.Key))
	}
}

// eligible writes those who may ask: names, then what is bound to a time or to hosts.
func eligible(r policy.Role) string {
	var words []string
	for _, name := range r.Eligible {
		words = append(words, quoted(name))
	}
	for _, e := range r.Dated {
		words = append(words, entry(e))
	}
	return "[" + strings.Join(words, ", ") + "]"
}

func entries(all []policy.Eligibility) string {
	var words []string
	for _, e := range all {
		words = append(words, entry(e))
	}
	return "[" + strings.Join(words, ", ") + "]"
}

func entry(e policy.Eligibility) string {
	text := "{who: " + quoted(e.Who)
	if e.From != 0 {
		text += ", from: " + e.From.String()
	}
	if e.Until != 0 {
		text += ", until: " + e.Until.String()
	}
	if e.Hosts != nil {
		text += ", hosts: " + selector(*e.Hosts)
	}
	return text + "}"
}

// approvals writes what a request needs.
func approvals(r policy.Role) string {
	if r.Approvals.None {
		return "none"
	}
	parts := []string{fmt.Sprintf("{count: %d, from: %s}", r.Approvals.Count, list(r.Approvals.From))}
	for _, part := range r.And {
		parts = append(parts, fmt.Sprintf("{count: %d, from: %s}", part.Count, list(part.From)))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

func factors(f policy.Factors) string {
	var parts []string
	if f.Ask != policy.NoFactor {
		parts = append(parts, "ask: "+string(f.Ask))
	}
	if f.Approve != policy.NoFactor {
		parts = append(parts, "approve: "+string(f.Approve))
	}
	if f.Fresh != 0 {
		parts = append(parts, "fresh: "+cli.DurationInOneUnit(f.Fresh))
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// weeklySpans writes spans; one that only signed JSON can say, of more than a day, is written day by day.
func weeklySpans(spans []policy.Span) []string {
	const day = 24 * 60
	var written []string
	for _, span := range spans {
		for from := span.From; from < span.Until; {
			until := span.Until
			if until-from > day {
				until = (from/day + 1) * day
			}
			written = append(written, policy.Span{From: from, Until: until}.String())
			from = until
		}
	}
	return written
}
