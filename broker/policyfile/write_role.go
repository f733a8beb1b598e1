package policyfile

import (
	"fmt"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

// RoleLines returns the lines of policy.yaml for a role, in the short style that users would write by hand.
func RoleLines(role policy.Role) []string { return byHand.role(role) }

func (s style) role(role policy.Role) []string {
	var lines []string
	for _, f := range roleFields {
		value := f.write(s, role)
		if value != "" {
			lines = append(lines, strings.Split(f.key+":"+when(value[0] != '\n', " ")+value, "\n")...)
		}
	}
	return lines
}

func (s style) selector(hosts policy.Selector) string {
	switch {
	case hosts.Any:
		return "any"
	case len(hosts.Names) > 0:
		return "{names: " + flowList(s, hosts.Names) + "}"
	}
	return when(len(hosts.Labels) > 0, "{labels: "+flowMap(s, hosts.Labels)+"}")
}

func (s style) sudo(r policy.Role) string {
	var lines []string
	for _, rule := range r.Sudo {
		lines = append(lines, fmt.Sprintf("- {as: %s, commands: %s}", scalar(s, rule.As), flowList(s, rule.Commands)))
	}
	return block(lines)
}

// eligible writes the plain names first, and then the entries that are limited by date or host.
func (s style) eligible(r policy.Role) string {
	var words []string
	for _, name := range r.Eligible {
		words = append(words, scalar(s, name))
	}
	for _, e := range r.Dated {
		words = append(words, s.eligibility(e))
	}
	return when(len(words) > 0 || s == signed, "["+list(words)+"]")
}

func (s style) active(r policy.Role) string {
	var words []string
	for _, e := range r.Active {
		words = append(words, s.eligibility(e))
	}
	return when(len(words) > 0, "["+list(words)+"]")
}

func (s style) eligibility(e policy.Eligibility) string {
	limits := when(e.From != 0, ", from: "+e.From.String()) + when(e.Until != 0, ", until: "+e.Until.String())
	if e.Hosts != nil {
		limits += ", hosts: " + s.selector(*e.Hosts)
	}
	if limits == "" && s == byHand {
		return scalar(s, e.Who)
	}
	return "{who: " + scalar(s, e.Who) + limits + "}"
}

func (s style) approvals(r policy.Role) string {
	if r.Approvals.Count == 0 {
		return when(r.Approvals.None, "none")
	}
	var parts []string
	for _, part := range r.ReviewQuorum() {
		parts = append(parts, fmt.Sprintf("{count: %d, from: %s}", part.Count, flowList(s, part.From)))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return "[" + list(parts) + "]"
}

func (style) offline(r policy.Role) string {
	if r.Offline.Mode == policy.OfflineGrace {
		return "{grace: " + duration(r.Offline.Grace) + "}"
	}
	return string(r.Offline.Mode)
}

func (s style) fallback(r policy.Role) string {
	var lines []string
	for _, f := range r.Fallback {
		lines = append(lines, fmt.Sprintf("- {after: %s, from: %s}", duration(f.After), flowList(s, f.From)))
	}
	return block(lines)
}

func (style) secondFactor(r policy.Role) string {
	var parts []string
	if r.Factors.Ask != policy.NoFactor {
		parts = append(parts, "ask: "+string(r.Factors.Ask))
	}
	if r.Factors.Approve != policy.NoFactor {
		parts = append(parts, "approve: "+string(r.Factors.Approve))
	}
	if r.Factors.Fresh != 0 {
		parts = append(parts, "fresh: "+duration(r.Factors.Fresh))
	}
	return when(len(parts) > 0, "{"+list(parts)+"}")
}

func budgetText(r policy.Role) string {
	return when(r.Budget != policy.Budget{}, duration(r.Budget.Time)+" per "+duration(r.Budget.Per))
}

// hours writes a role's allowed hours. It splits a span longer than a day into single days, because such a span is
// valid in the signed JSON but has no YAML form.
func (s style) hours(r policy.Role) string {
	if r.Hours == nil {
		return ""
	}

	var weekly []string
	for _, span := range r.Hours.Weekly {
		for from := span.From; from < span.Until; {
			until := span.Until
			if until-from > day {
				until = (from/day + 1) * day
			}
			weekly = append(weekly, policy.Span{From: from, Until: until}.String())
			from = until
		}
	}
	return fmt.Sprintf("{zone: %s, weekly: %s}", scalar(s, r.Hours.Zone), flowList(s, weekly))
}

func (style) onAlert(r policy.Role) string {
	var lines []string
	for _, rule := range lists.SortedKeys(r.OnAlert) {
		lines = append(lines, fmt.Sprintf("%s: %s", rule, r.OnAlert[rule]))
	}
	return block(lines)
}

func (s style) review(r policy.Role) string {
	v := r.Review
	if v == nil {
		return ""
	}
	return fmt.Sprintf("{every: %s, within: %s, by: %s, silence: %s}", duration(v.Every), duration(v.Within), flowList(s, v.By), v.Silence())
}

func (s style) hook(r policy.Role) string {
	if r.Hook == nil {
		return ""
	}
	return fmt.Sprintf("{url: %s, key: %s}", scalar(s, r.Hook.URL), scalar(s, r.Hook.Key))
}
