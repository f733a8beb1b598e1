package summary

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// FormerLabels are labels that a host had until a policy revision gave it others. A host reports the end of its sessions
// after that revision, and reports are read long after it, so they still tell which earlier grants were the host's.
type FormerLabels struct {
	Labels map[string]string `json:",omitempty"`
	Until  uint64            // the index of that revision's event
}

// Under returns the enrolment with the labels that the host has under a policy. Without a policy it has its token's.
func (e Enrolment) Under(name statement.HostName, doc *policy.Document) Enrolment {
	if doc != nil {
		e.Labels = doc.LabelsOf(name, e.Pool, e.Labels)
	}
	return e
}

// FormerAfter returns e.Former after the event at index has replaced one policy with the next. e has its token's
// labels. Each set of labels is kept once, so the list does not grow while a host changes back and forth.
func (e Enrolment) FormerAfter(name statement.HostName, before, next *policy.Document, index uint64) []FormerLabels {
	if next == nil || !next.CanLabelHosts() { // what older releases derived from the audit log must stay the same
		return e.Former
	}
	old := e.Under(name, before).Labels
	if maps.Equal(old, e.Under(name, next).Labels) {
		return e.Former
	}
	others := slices.DeleteFunc(slices.Clone(e.Former), func(f FormerLabels) bool { return maps.Equal(f.Labels, old) })
	return append(others, FormerLabels{old, index})
}
