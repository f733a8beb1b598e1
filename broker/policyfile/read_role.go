package policyfile

import (
	"cmp"
	"slices"
	"strings"
	_ "time/tzdata" // embedded, so that parsing a zone's name does not need this machine's time zone files

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (r *reader) role(e yamlfile.Pair) policy.Role {
	n := e.Value
	var role policy.Role
	given := map[string]*node{}
	fields := make([]field, len(roleFields))
	applies := func(f roleField) bool { return !f.forHosts || nodeAt(n, "admin") == nil }
	for i, f := range roleFields {
		fields[i] = field{f.key, f.required && applies(f), func(n *node) { given[f.key] = n; f.read(r, n, &role) }}
	}

	r.object(n, "a role", notYetInRole, fields...)
	for _, f := range roleFields {
		if f.complete != nil && applies(f) {
			f.complete(&role, given[f.key])
		}
	}
	return role
}

// anyName accepts any string. Document.Check later verifies that it names a group or a user.
func anyName(written string) (policy.Name, error) { return policy.Name(written), nil }

func (r *reader) selector(n *node) policy.Selector {
	var selector policy.Selector
	if n.Is(yamlfile.Text) {
		if n.Text != "any" {
			r.Report(n, "hosts must be any, {names: […]} or {labels: {…}}, not %q", yamlfile.Shorten(n.Text))
		}
		selector.Any = n.Text == "any"
		return selector
	}
	r.object(n, "hosts", nil,
		r.listField("names", false, &selector.Names, statement.ParseHostName),
		fieldOf("labels", false, &selector.Labels, r.labels),
	)
	return selector
}

func (r *reader) labels(n *node) map[string]string {
	labels := map[string]string{}
	r.eachKey(n, "labels", func(e yamlfile.Pair) { labels[e.Key], _ = r.text(e.Value, "label "+e.Key) })
	return labels
}

func (r *reader) sudo(n *node) []policy.SudoRule {
	rules := []policy.SudoRule{}
	for _, item := range r.sequence(n, "sudo", "of {as: ACCOUNT, commands: […]}") {
		var rule policy.SudoRule
		r.object(item, "a sudo rule", nil,
			r.parsedField("as", true, &rule.As, statement.ParseAccount),
			r.listField("commands", true, &rule.Commands, policy.ParseCommand),
		)
		rules = append(rules, rule)
	}
	return rules
}

func (r *reader) offline(n *node) policy.Offline {
	if n.Is(yamlfile.Text) {
		mode := policy.OfflineMode(n.Text)
		if mode != policy.OfflineStrict && mode != policy.OfflineWindow {
			r.Report(n, "offline must be strict, {grace: DURATION} or window, not %q", yamlfile.Shorten(n.Text))
		}
		return policy.Offline{Mode: mode}
	}
	offline := policy.Offline{Mode: policy.OfflineGrace}
	r.object(n, "offline", nil, scalarField("grace", true, &offline.Grace, r.duration))
	return offline
}

func (r *reader) onAlert(n *node) map[policy.AlertRule]policy.AlertAction {
	actions := map[policy.AlertRule]policy.AlertAction{}
	r.eachKey(n, "on_alert", func(e yamlfile.Pair) {
		written, _ := r.text(e.Value, e.Key)
		actions[policy.AlertRule(e.Key)] = policy.AlertAction(written)
	})
	return actions
}

func (r *reader) eligibilityReview(n *node) *policy.EligibilityReview {
	review := &policy.EligibilityReview{}
	r.object(n, "review", nil,
		scalarField("every", true, &review.Every, r.duration),
		scalarField("within", false, &review.Within, r.duration),
		r.listField("by", true, &review.By, anyName),
		field{"silence", true, func(n *node) {
			written, is := r.text(n, "silence")
			review.SilenceRemoves = written == "remove"
			if is && written != review.Silence() {
				r.Report(n, "silence must be keep or remove, not %q", yamlfile.Shorten(written))
			}
		}},
	)
	review.Within = cmp.Or(review.Within, min(14*statement.Day, review.Every/2))
	return review
}

func (r *reader) unixGroups(n *node) []policy.UnixGroup {
	list := r.textList(n, "groups", policy.ParseUnixGroup)
	if n.Is(yamlfile.List) && len(list) == 0 && r.Problems() == 0 {
		r.Report(n, "groups is empty: leave it out")
	}
	return list
}

// onFinding reads the "on_finding" key, whose only valid value is "withhold".
func (r *reader) onFinding(n *node) policy.OnFinding {
	written, is := r.text(n, "on_finding")
	if is && policy.OnFinding(written) != policy.OnFindingWithhold {
		r.Report(n, "on_finding must be withhold, not %q: leave it out to let grants continue",
			yamlfile.Shorten(written))
	}
	return policy.OnFinding(written)
}

// anyText accepts any string, and leaves validation to Document.Check.
func anyText(written string) (string, error) { return written, nil }

// items reads a list whose members are not plain text.
func (r *reader) items[T any](n *node, what, shape string, one func(*node) T) []T {
	if n.Kind != yamlfile.List {
		r.Report(n, "%s must be a list of %s, not %s", what, shape, n.Kind)
		return nil
	}
	if len(n.Items) == 0 {
		r.Report(n, "%s is empty: add at least one item", what)
	}
	var list []T
	for _, item := range n.Items {
		list = append(list, one(item))
	}
	return list
}

// eligible reads plain names, and mappings such as {who: b, until: …} that limit eligibility to a period or to certain
// hosts.
func (r *reader) eligible(n *node) ([]policy.Name, []policy.Eligibility) {
	names := []policy.Name{}
	var dated []policy.Eligibility
	for _, item := range r.sequence(n, "eligible", "such as [a, {who: b, until: 2027-01-31}]") {
		if item.Is(yamlfile.Mapping) {
			dated = append(dated, r.eligibility(item))
			continue
		}
		written, is := r.text(item, "each of eligible")
		switch name := policy.Name(written); {
		case !is:
		case slices.Contains(names, name):
			r.Report(item, "%q is listed twice in eligible", yamlfile.Shorten(written))
		default:
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names, dated
}

func (r *reader) active(n *node) []policy.Eligibility {
	return r.items(n, "active", "names and {who: backup, hosts: {names: [db1]}}",
		func(item *node) policy.Eligibility {
			if item.Is(yamlfile.Text) {
				return policy.Eligibility{Who: policy.Name(item.Text)}
			}
			return r.eligibility(item)
		})
}

func (r *reader) eligibility(n *node) policy.Eligibility {
	var e policy.Eligibility
	if n.Kind == yamlfile.Mapping && len(n.Items) == 1 {
		key := n.Items[0].Key.Text
		value := n.Items[0].Value
		if value.Kind == yamlfile.Text && !slices.Contains([]string{"who", "from", "until", "hosts"}, key) {
			r.Report(n, "write {who: NAME, …}, or write an SSO group without a space: %q",
				yamlfile.Shorten(key+":"+value.Text))
			return e
		}
	}

	r.object(n, "an eligibility", nil,
		r.parsedField("who", true, &e.Who, anyName),
		scalarField("from", false, &e.From, r.instant),
		scalarField("until", false, &e.Until, r.end),
		field{"hosts", false, func(n *node) { hosts := r.selector(n); e.Hosts = &hosts }},
	)
	return e
}

// approvals reads the word "none", a single {count, from} mapping, or a list of such mappings that must all be met.
func (r *reader) approvals(n *node) (policy.Approvals, []policy.Part) {
	switch n.Kind {
	case yamlfile.Text:
		if n.Text != "none" {
			r.Report(n, "approvals must be none, {count: N, from: […]} or a list of those, not %q",
				yamlfile.Shorten(n.Text))
		}
		return policy.Approvals{None: n.Text == "none"}, nil
	case yamlfile.List:
		parts := r.items(n, "approvals", "{count: N, from: […]}", r.part)
		if len(parts) == 0 {
			return policy.Approvals{}, nil
		}
		return policy.Approvals{Count: parts[0].Count, From: parts[0].From}, parts[1:]
	}

	if !n.Is(yamlfile.Mapping) {
		r.Report(n, "approvals must be none, {count: N, from: […]} or a list of those, not %s", n.Kind)
		return policy.Approvals{}, nil
	}
	part := r.part(n)
	return policy.Approvals{Count: part.Count, From: part.From}, nil
}

func (r *reader) part(n *node) policy.Part {
	var part policy.Part
	if !n.Is(yamlfile.Mapping) {
		r.Report(n, "each of approvals must be {count: N, from: […]}, not %s", n.Kind)
		return part
	}
	r.object(n, "approvals", nil,
		scalarField("count", true, &part.Count, r.number),
		r.listField("from", true, &part.From, anyName),
	)
	return part
}

func (r *reader) fallback(n *node) policy.Fallback {
	var fallback policy.Fallback
	r.object(n, "a fallback", nil,
		scalarField("after", true, &fallback.After, r.duration),
		r.listField("from", true, &fallback.From, anyName),
	)
	return fallback
}

func (r *reader) secondFactor(n *node) policy.Factors {
	if !n.Is(yamlfile.Mapping) {
		return policy.Factors{Ask: r.factor(n, "second_factor")}
	}
	var factors policy.Factors
	r.object(n, "second_factor", nil,
		scalarField("ask", false, &factors.Ask, r.factor),
		scalarField("approve", false, &factors.Approve, r.factor),
		scalarField("fresh", false, &factors.Fresh, r.duration),
	)
	if factors == (policy.Factors{}) && r.Problems() == 0 {
		r.Report(n, "second_factor is empty: write none, or leave it out")
	}
	return factors
}

// completeSecondFactor handles the short form, such as "second_factor: totp". That form applies to requesters, and also
// to approvers if the role needs approval.
func completeSecondFactor(role *policy.Role, given *node) {
	if given.Is(yamlfile.Text) && !role.NeedsNoApproval() {
		role.Factors.Approve = role.Factors.Ask
	}
}

func (r *reader) factor(n *node, what string) policy.FactorKind {
	return factorNamed(r.oneOf(n, what, "none", policy.SecurityKey, policy.TOTP, policy.SignInFactor))
}

// factorNamed maps "none" to policy.NoFactor, which is omitted from a signed policy.
func factorNamed(word policy.FactorKind) policy.FactorKind {
	if word == "none" {
		return policy.NoFactor
	}
	return word
}

func (r *reader) reason(n *node) int {
	least := 0
	r.object(n, "reason", nil, field{"least", true, func(n *node) {
		least = r.number(n, "least")
		if least == 0 {
			r.Report(n, "least must be at least 1: leave reason out to accept any length")
		}
	}})
	return least
}

// boolean reads true or false.
func (r *reader) boolean(n *node, what string) bool {
	if n.Kind == yamlfile.Bool {
		return n.IsTrue()
	}
	r.Report(n, "%s must be true or false", what)
	return false
}

func (r *reader) ticket(n *node) string {
	pattern, is := r.text(n, "ticket")
	if is && pattern == "" {
		r.Report(n, "ticket is empty: leave it out")
	}
	return pattern
}

func (r *reader) budget(n *node) policy.Budget {
	time, per, _ := strings.Cut(textOf(n), " per ")
	var b policy.Budget
	var fits, also bool
	b.Time, fits = parseDuration(time)
	if fits {
		b.Per, also = parseDuration(per)
	}
	if !also {
		r.Report(n, "budget must be a duration per longer period, such as 8h per 7d")
		return policy.Budget{}
	}
	return b
}

func (r *reader) hook(n *node) *policy.Hook {
	hook := &policy.Hook{}
	r.object(n, "a hook", nil,
		r.textField("url", true, &hook.URL),
		r.parsedField("key", true, &hook.Key, parseKey),
	)
	return hook
}

func (r *reader) networks(n *node) []string {
	list := r.textList(n, "networks", anyText)
	if n.Is(yamlfile.List) && len(list) == 0 {
		r.Report(n, "networks is empty: leave it out")
	}
	return list
}
