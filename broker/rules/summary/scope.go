package summary

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Scope returns the hosts of a request or grant, or if there are none its labels, in command-line form such as
// tier=web.
func Scope(hosts []statement.HostName, labels map[string]string) []string {
	if len(hosts) == 0 {
		return text.Labels(labels)
	}
	return text.Strings(hosts)
}

// AdminScope is displayed instead of a list of hosts for an admin role, because such a role gives rights in pim-ssh
// itself.
const AdminScope = "pim-ssh"

// Where is like Scope, but returns AdminScope instead of an empty list, for use in sentences.
func Where(hosts []statement.HostName, labels map[string]string) []string {
	if len(hosts)+len(labels) == 0 {
		return []string{AdminScope}
	}
	return Scope(hosts, labels)
}

// GrantScope holds the hosts or labels that a grant covers, according to the events read so far. The zero value covers
// no host.
type GrantScope struct {
	RequestIndex uint64         // event index of the grant's request
	RequestedAt  statement.Time // when the request was signed; zero if unknown
	Hosts        []statement.HostName
	Labels       map[string]string
}

// Enrolment describes the machine that most recently enrolled with a given host name.
type Enrolment struct {
	Index    uint64
	Rekeyed  uint64         // the index of a later enrolment that replaced its identity, if known
	Admitted statement.Time // when the machine got its first enrolment token; zero if unknown
	Labels   map[string]string
	Pool     statement.PoolName // the host's pool, if any, which can affect its labels
	Former   []FormerLabels
}

// HasReporter reports whether the grant covers the host that sent a report. The check is needed because a host can name
// any grant in its report.
//
// HasReporter verifies no signatures, and does not check that the role allows this host. A report that breaks the role
// must not be filtered out here, or the verifier would never see it.
//
// If a grant lists hosts by name, it does not cover a machine that got that name only after the request. Signed
// timestamps decide which came first or, if they are unknown, the order of events in the audit log.
func (g GrantScope) HasReporter(report *event.HostReported, latest Enrolment) bool {
	if len(g.Hosts) > 0 {
		cameLater := g.RequestIndex < latest.Index && latest.Index <= report.Index && g.RequestedAt < cmp.Or(latest.Admitted, broker.Never)
		return slices.Contains(g.Hosts, report.Host) && !cameLater
	}
	grant := broker.Scope{Labels: g.Labels}
	return grant.Names(report.Host, latest.Labels) || slices.ContainsFunc(latest.Former, func(f FormerLabels) bool {
		return f.Until > g.RequestIndex && grant.Names(report.Host, f.Labels)
	})
}

// EnrolmentOf extracts the Enrolment from a HostEnrolled event.
func EnrolmentOf(e *event.HostEnrolled) Enrolment {
	token := TokenIn(e.Proof)
	return Enrolment{Index: e.Index, Admitted: token.AdmittedAt(), Labels: token.Labels, Pool: token.Pool}
}
