package policy

import (
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Selector says which hosts a role reaches: any host, hosts by name, or hosts that carry every one of Labels. Exactly
// one of the three is given; the zero value selects no host.
type Selector struct {
	Any    bool                 `json:"any"`
	Names  []statement.HostName `json:"names"`
	Labels map[string]string    `json:"labels"`
}

// Selects reports whether the selector matches a host with this name and these labels. The host must have every label
// of the selector, even one whose value is empty.
//
// A valid selector never has both names and labels. If s does, the host must match both.
func (s Selector) Selects(name statement.HostName, labels map[string]string) bool {
	if s.Any {
		return true
	}
	if len(s.Names) == 0 && len(s.Labels) == 0 {
		return false
	}
	if len(s.Names) > 0 && !slices.Contains(s.Names, name) {
		return false
	}
	for key, want := range s.Labels {
		if got, carried := labels[key]; !carried || got != want {
			return false
		}
	}
	return true
}

// MayOverlap reports whether two selectors may select the same host. It returns false if one selects by name and the
// other by label, because a policy does not know every host's labels.
func (s Selector) MayOverlap(other Selector) bool {
	switch {
	case s.Any || other.Any:
		return true
	case len(s.Names) > 0 && len(other.Names) > 0:
		return slices.ContainsFunc(s.Names, func(name statement.HostName) bool {
			_, both := slices.BinarySearch(other.Names, name)
			return both
		})
	case len(s.Labels) > 0 && len(other.Labels) > 0:
		for key, value := range s.Labels {
			if otherValue, has := other.Labels[key]; has && otherValue != value {
				return false
			}
		}
		return true
	}
	return false
}

// Describe returns "any host", "the hosts db1, db2" or "hosts with tier=db". Do not reword the result: a signed
// policy's eligibilities are sorted by this text, so new wording could change the policy's encoding.
func (s Selector) Describe() string {
	var parts []string
	if s.Any {
		parts = append(parts, "any host")
	}
	if len(s.Names) > 0 {
		parts = append(parts, "the hosts "+list(s.Names))
	}
	for _, label := range slices.Sorted(maps.Keys(s.Labels)) {
		parts = append(parts, "hosts with "+label+"="+s.Labels[label])
	}
	return strings.Join(parts, " and ")
}

func (c *checker) checkSelector(path []string, s Selector) {
	hasNames := len(s.Names) > 0
	hasLabels := len(s.Labels) > 0
	switch {
	case s.Any && (hasNames || hasLabels), hasNames && hasLabels:
		c.report(path, "must be exactly one of any, names and labels")
	case !s.Any && !hasNames && !hasLabels:
		c.report(path, "selects no host: write any, names or labels")
	}

	c.checkSet(below(path, "names"), s.Names)
	for _, host := range s.Names {
		if _, err := statement.ParseHostName(string(host)); err != nil {
			c.report(below(path, "names", string(host)), "%v", err)
		}
	}

	if len(s.Labels) > statement.MaxLabels {
		c.report(below(path, "labels"), "has %d labels, but the limit is %d", len(s.Labels), statement.MaxLabels)
	}
	for _, label := range slices.Sorted(maps.Keys(s.Labels)) {
		if err := statement.CheckLabels(map[string]string{label: s.Labels[label]}); err != nil {
			c.report(below(path, "labels", label), "%v", err)
		}
	}
}
