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

// FormerAfter returns e.Former, updated for the policy change at the given event index. If the change alters the host's
// labels, the old labels are added to the list. Duplicates are removed, so the list does not grow if labels change back
// and forth. e.Labels must be the labels from the host's token.
func (e Enrolment) FormerAfter(name statement.HostName, before, next *policy.Document, index uint64) []FormerLabels {
	// Record nothing if the policy's format is too old to label hosts. For such policies, the result must be the same
	// as in older releases.
	if next == nil || !next.CanLabelHosts() {
		return e.Former
	}
	old := e.Under(name, before).Labels
	if maps.Equal(old, e.Under(name, next).Labels) {
		return e.Former
	}
	others := slices.DeleteFunc(slices.Clone(e.Former), func(f FormerLabels) bool { return maps.Equal(f.Labels, old) })
	return append(others, FormerLabels{old, index})
}
