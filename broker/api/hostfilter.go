package api

import (
	"maps"
	"path"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
)

// HostFilter selects the hosts that meet all of its conditions. The zero filter selects every host.
type HostFilter struct {
	// The host must have one of these names. An empty list that is not nil selects no host.
	Names []statement.HostName `json:"names,omitzero"`
	// The host must be known by one of these names or addresses, as a user would give them to ssh.
	AnswersTo []string `json:"answers_to,omitempty"`
	// One of these shell patterns matches the host's name.
	Patterns []string          `json:"patterns,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	// Limit is how many hosts the caller needs, in name order; 0 means all. The broker may return more.
	Limit int `json:"limit,omitzero"`
}

// HostsNamed returns a filter for exactly these hosts. With no names, it selects no host.
func HostsNamed(names ...statement.HostName) HostFilter {
	return HostFilter{Names: append([]statement.HostName{}, names...)}
}

// SelectsAll reports whether the filter asks for the whole list.
func (f HostFilter) SelectsAll() bool {
	return f.Names == nil && len(f.AnswersTo)+len(f.Patterns)+len(f.Labels)+f.Limit == 0
}

// Within narrows the filter to the hosts that a selector covers.
func (f HostFilter) Within(s policy.Selector) HostFilter {
	switch {
	case s.Any:
		return f
	case len(s.Names)+len(s.Labels) == 0:
		return HostsNamed()
	case len(s.Names) > 0:
		f.Names = lists.Drop(s.Names, func(name statement.HostName) bool {
			return f.Names != nil && !slices.Contains(f.Names, name)
		})
	}

	labels := map[string]string{}
	maps.Copy(labels, f.Labels)
	for key, value := range s.Labels {
		if other, has := labels[key]; has && other != value {
			return HostsNamed()
		}
		labels[key] = value
	}
	f.Labels = labels
	return f
}

// Under narrows the filter to the hosts that a grant covers. It is for grants that select their hosts by label.
func (f HostFilter) Under(g broker.Grant) HostFilter {
	return f.Within(policy.Selector{Labels: g.Labels}).Within(g.Reach)
}

// Matcher returns a function that reports whether a host matches the filter. The addresses passed to that function must
// have been signed by an operator. Pool hosts enrol without an operator, so pass no addresses for them.
func (f HostFilter) Matcher() func(name statement.HostName, addresses []string, labels map[string]string) bool {
	names := map[statement.HostName]bool{}
	asked := map[string]bool{}
	for _, name := range f.Names {
		names[name] = true
	}
	for _, address := range f.AnswersTo {
		whole, bare := hostaddr.Spellings(address)
		asked[whole] = true
		asked[bare] = true
	}

	isAsked := func(address string) bool { return asked[hostaddr.Normalize(address)] }
	return func(name statement.HostName, addresses []string, labels map[string]string) bool {
		fits := func(pattern string) bool {
			matches, _ := path.Match(pattern, string(name)) // a malformed pattern matches nothing
			return matches
		}
		return (f.Names == nil || names[name]) &&
			(len(f.Patterns) == 0 || slices.ContainsFunc(f.Patterns, fits)) &&
			(len(f.Labels) == 0 || policy.Selector{Labels: f.Labels}.Selects(name, labels)) &&
			(len(asked) == 0 || asked[string(name)] || slices.ContainsFunc(addresses, isAsked))
	}
}
