package hosts

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// stateFilter is a value of host list --state.
type stateFilter struct {
	name    string
	public  bool // any user can see this state, not only operators, auditors and stewards
	matches func(hostview.Host) bool
}

var stateFilters = []stateFilter{
	{"fresh", true, func(h hostview.Host) bool { return h.Fresh }},
	{"stale", true, func(h hostview.Host) bool { return !h.Fresh }},
	{"enforcing", false, func(h hostview.Host) bool { return h.Mode == statement.Enforcing }},
	{"observing", false, func(h hostview.Host) bool { return h.Mode == statement.Observing }},
	{"ready", false, hostview.Host.IsReady},
	{"not-ready", false, func(h hostview.Host) bool { return !h.IsReady() }},
	{"refusing", false, func(h hostview.Host) bool { return len(h.Refusals) > 0 }},
}

func stateNames() []string {
	names := make([]string, len(stateFilters))
	for i, state := range stateFilters {
		names[i] = state.name
	}
	return names
}

// filter selects the hosts that host list shows. A host must match one of the patterns, if there are any, and all the
// labels and states.
type filter struct {
	patterns []string
	labels   map[string]string
	states   []stateFilter
}

func parseFilter(patterns, labels, states []string) (f filter, err error) {
	for _, pattern := range patterns {
		if strings.Contains(pattern, "=") {
			return f, cli.Usage("pim-ssh host list --label "+pattern, "%q is a label, not a host name", pattern)
		}
	}

	for _, pattern := range splitAtCommas(patterns) {
		// path.Match negates a character class with [^, and does not accept the shell's [!.
		pattern = strings.ReplaceAll(pattern, "[!", "[^")
		if _, err := path.Match(pattern, ""); err != nil {
			return f, cli.Usage("pim-ssh host list 'db*'", "invalid pattern %q: use *, ? and [a-z] as in a shell", pattern)
		}
		f.patterns = append(f.patterns, strings.ToLower(pattern))
	}

	for _, name := range states {
		at := slices.Index(stateNames(), name)
		if at < 0 {
			return f, cli.Usage("pim-ssh host list --help", "unknown state %q; the states are: %s", name,
				strings.Join(stateNames(), ", "))
		}
		f.states = append(f.states, stateFilters[at])
	}

	f.labels, err = cli.ParseLabels(labels)
	return f, err
}

// splitAtCommas turns db1,web1 into two patterns. An empty part stays, and matches no host.
func splitAtCommas(arguments []string) (patterns []string) {
	for _, argument := range arguments {
		patterns = append(patterns, strings.Split(argument, ",")...)
	}
	return patterns
}

// explainUnknownLabels tells the user which of the filter's label keys no host has, and suggests a similar key.
func (f filter) explainUnknownLabels(ctx context.Context, c *cli.Connection) {
	known := map[string]bool{}
	// Collect the label keys that hosts have, using a prefix search. Searching for "" finds all labels, but the result
	// may be truncated. So also search for each key in the filter.
	for _, prefix := range append(slices.Collect(maps.Keys(f.labels)), "") {
		for _, label := range completeLabels(ctx, c, prefix) {
			key, _, _ := strings.Cut(label, "=")
			known[key] = true
		}
	}
	for _, key := range lists.SortedKeys(f.labels) {
		if !known[key] {
			c.Term.Info("no host has a label named %s%s", key, cli.DidYouMean(key, slices.Collect(maps.Keys(known))))
		}
	}
}

// explainUnmatchedPatterns reports each pattern that matches no host, so that a typo is noticed even when other
// patterns match.
func (f filter) explainUnmatchedPatterns(c *cli.Connection, hosts []hostview.Host) {
	for _, pattern := range f.patterns {
		if pattern != "" && !slices.ContainsFunc(hosts, func(h hostview.Host) bool { return h.MatchesPattern(pattern) }) {
			c.Term.Info("%q matches none of the listed hosts%s", pattern, cli.DidYouMean(pattern, c.SavedHostNames("")))
		}
	}
}

// forBrokers returns the part of the filter that brokers can apply.
func (f filter) forBrokers() api.HostFilter {
	if strings.ContainsAny(strings.Join(f.patterns, ""), `*?[\`) {
		return api.HostFilter{Patterns: f.patterns, Labels: f.labels}
	}
	exact := api.HostFilter{Labels: f.labels}
	for _, name := range f.patterns {
		exact.Names = append(exact.Names, statement.HostName(name))
	}
	return exact
}

func (f filter) isEmpty() bool { return len(f.patterns)+len(f.labels)+len(f.states) == 0 }

// checkVisible refuses to filter by a state that the brokers hide from this user, because the result would be
// misleading.
func (f filter) checkVisible(c *cli.Connection) error {
	for _, state := range f.states {
		if !state.public && !c.Oversees() {
			return c.RequireOversight(cli.Denied("pim-ssh host list --state fresh",
				"only operators, auditors and stewards can see whether a host is %s", state.name))
		}
	}
	return nil
}

func (f filter) matches(h hostview.Host) bool {
	named := slices.ContainsFunc(f.patterns, h.MatchesPattern)
	return (named || len(f.patterns) == 0) &&
		(len(f.labels) == 0 || policy.Selector{Labels: f.labels}.Selects(h.Name, h.Labels)) &&
		!slices.ContainsFunc(f.states, func(state stateFilter) bool { return !state.matches(h) })
}

// completeLabels returns the labels of the hosts, as KEY=VALUE.
func completeLabels(ctx context.Context, c *cli.Connection, typed string) []string {
	_, labels := c.HostWords(ctx, api.HostFilter{}, typed)
	return labels
}
