package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file works out which hosts a grant is meant for. Brokers, hosts, clients and readers of the audit log all use
// it. Such a host may still refuse the grant for other reasons; see Grant.LiveOn.

// Names reports whether a host was both requested and approved. It does not check that the grant's role covers the
// host.
//
// If the request selects hosts by label, s.Hosts is normally empty. It is set only if an approver limited the grant to
// certain hosts, and the host must then match both the labels and that list.
func (s Scope) Names(host statement.HostName, labels map[string]string) bool {
	if len(s.Labels) == 0 {
		return slices.Contains(s.Hosts, host)
	}
	return policy.Selector{Names: s.Hosts, Labels: s.Labels}.Selects(host, labels)
}

// HasOpenHosts reports whether the grant selects its hosts only by label. The grant then contains no list of its hosts.
func (s Scope) HasOpenHosts() bool { return len(s.Hosts) == 0 && s.Admin == "" }

// Selects reports whether a grant is meant for a host. Either the grant lists the host by name, or the host matches
// both the requested labels and the role's host selector. That selector (s.Reach) comes from the policy revision under
// which the grant was verified.
func (s Scope) Selects(host statement.HostName, labels map[string]string) bool {
	return s.Names(host, labels) && (len(s.Hosts) > 0 || s.Reach.Selects(host, labels))
}

// LastSelecting returns the newest policy revision under which a grant applies to a host (see Selects), or 0 if there
// is none. It considers every revision since the request, because a host that has lost contact with the brokers may
// still be using any of them.
func LastSelecting(c policy.Chain, requested uint64, s Scope, host statement.HostName,
	labelsUnder func(*policy.Document) map[string]string) uint64 {
	for doc := range c.Versions(requested, policy.TopicRole(s.Role), policy.TopicLabels(host), policy.TopicPools) {
		s.Reach = doc.Roles[s.Role].Hosts
		if s.Selects(host, labelsUnder(doc)) {
			return doc.Revision
		}
	}
	return 0
}
