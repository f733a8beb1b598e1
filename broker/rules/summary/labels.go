package summary

import (
	"maps"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// FormerLabels are the labels that a host had before a policy revision changed them. A report about an earlier grant
// may arrive after the change, and the old labels are then needed to tell whether that grant covered the host.
type FormerLabels struct {
	Labels map[string]string `json:",omitempty"`
	Until  uint64            // audit log index of the policy change that replaced these labels
}

// Under returns a copy of e whose labels are those that the policy doc gives the host. If doc is nil, the copy keeps
// the labels from the host's enrolment token.
func (e Enrolment) Under(name statement.HostName, doc *policy.Document) Enrolment {
	if doc != nil {
		e.Labels = doc.LabelsOf(name, e.Pool, e.Labels)
	}
	return e
}

// FormerAfter returns the new value for e.Former when the policy changes from before to next, at the given event index.
// e.Labels must be the labels from the host's enrolment token.
//
// If the change alters the host's labels, the old set of labels is appended. Any earlier copy of that set is removed,
// so the list does not grow if labels change back and forth.
func (e Enrolment) FormerAfter(name statement.HostName, before, next *policy.Document, index uint64) []FormerLabels {
	// Leave the list unchanged if the new policy has an old format that cannot assign labels to hosts. For those
	// formats, this release must give the same results as older ones.
	if next == nil || !next.CanLabelHosts() {
		return e.Former
	}
	old := e.Under(name, before).Labels
	if maps.Equal(old, e.Under(name, next).Labels) {
		return e.Former
	}
	others := lists.Drop(e.Former, func(f FormerLabels) bool { return maps.Equal(f.Labels, old) })
	return append(others, FormerLabels{old, index})
}
