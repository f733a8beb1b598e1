package summary

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// FormerLabels are the labels that a host had before a policy revision changed them. They show which earlier grants
// covered the host, because reports about those grants may arrive after the change.
type FormerLabels struct {
	Labels map[string]string `json:",omitempty"`
	Until  uint64            // event index of the revision that changed the labels
}

// Under returns the enrolment with the labels that the host has under a policy. If doc is nil, the labels from the
// host's token are kept.
func (e Enrolment) Under(name statement.HostName, doc *policy.Document) Enrolment {
	if doc != nil {
		e.Labels = doc.LabelsOf(name, e.Pool, e.Labels)
	}
	return e
}

// FormerAfter returns the host's former labels after the policy change at the given event index. e.Labels must be the
// labels from the host's token. Each set of labels is kept once, so the list does not grow if labels change back and
// forth.
func (e Enrolment) FormerAfter(name statement.HostName, before, next *policy.Document, index uint64) []FormerLabels {
	if next == nil || !next.CanLabelHosts() { // for older policies, the result must match that of older releases
		return e.Former
	}
	old := e.Under(name, before).Labels
	if maps.Equal(old, e.Under(name, next).Labels) {
		return e.Former
	}
	others := slices.DeleteFunc(slices.Clone(e.Former), func(f FormerLabels) bool { return maps.Equal(f.Labels, old) })
	return append(others, FormerLabels{old, index})
}
