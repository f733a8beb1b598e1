package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file answers "which hosts could honour this grant?" for brokers, hosts, clients and readers of the audit log.
// A host that it selects may still refuse the grant: see LiveOn.

// Names reports whether the request and its approvals cover a host. A grant by label has Hosts only if an approver
// named some. It does not check that the role selects the host.
func (g Grant) Names(host statement.HostName, labels map[string]string) bool {
	if len(g.Labels) == 0 {
		return slices.Contains(g.Hosts, host)
	}
	return policy.Selector{Names: g.Hosts, Labels: g.Labels}.Selects(host, labels)
}

// HasOpenHosts reports whether labels alone select the grant's hosts, so that nobody can list them from the grant.
func (g Grant) HasOpenHosts() bool { return len(g.Hosts) == 0 && g.Admin == "" }

// Selects reports whether a grant is meant for a host under the revision that proved it: the grant lists the host, or
// its labels and its role select the host.
func Selects(g Grant, host statement.HostName, labels map[string]string) bool {
	return g.Names(host, labels) && (len(g.Hosts) > 0 || g.Reach.Selects(host, labels))
}

// LastSelecting returns the newest policy revision under which a grant applies to a host (see Selects), or 0 if there
// is none. It considers every revision since the request, because a host that has lost contact with the brokers may
// still be using any of them.
func LastSelecting(c policy.Chain, requested uint64, g Grant, host statement.HostName,
	labelsUnder func(*policy.Document) map[string]string) uint64 {
	for doc := range c.Versions(requested, policy.TopicRole(g.Role), policy.TopicLabels(host), policy.TopicPools) {
		g.Reach = doc.Roles[g.Role].Hosts
		if Selects(g, host, labelsUnder(doc)) {
			return doc.Revision
		}
	}
	return 0
}
