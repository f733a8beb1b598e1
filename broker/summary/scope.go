package summary

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// Scope returns where a request or grant works, as people type it after the role: its hosts, or without any its labels,
// such as tier=web.
func Scope(hosts []statement.HostName, labels map[string]string) []string {
	var words []string
	for _, host := range hosts {
		words = append(words, string(host))
	}
	if len(hosts) == 0 {
		for _, label := range slices.Sorted(maps.Keys(labels)) {
			words = append(words, label+"="+labels[label])
		}
	}
	return words
}

// AdminScope is shown where other roles show their hosts: an admin role applies to pim-ssh itself.
const AdminScope = "pim-ssh"

// Where is Scope for a sentence about a request or a grant. It is never empty.
func Where(hosts []statement.HostName, labels map[string]string) []string {
	if len(hosts)+len(labels) == 0 {
		return []string{AdminScope}
	}
	return Scope(hosts, labels)
}

// GrantScope is what a grant names, as far as the record has been read. The zero value names no host.
type GrantScope struct {
	Filed  uint64         // the index of its request
	Asked  statement.Time // when that was signed; zero if it is not known
	Hosts  []statement.HostName
	Labels map[string]string
}

// Enrolment is the latest enrolment under a host's name.
type Enrolment struct {
	Index    uint64
	Admitted statement.Time // by its token; zero if it is not known
	Labels   map[string]string
	Pool     statement.PoolName // see Under
	Former   []FormerLabels
}

// HasReporter reports whether a report belongs with the grant's events: any host can name any grant. It verifies nothing,
// and ignores the role's hosts, so that a report from outside the role reaches the verifier. Without the signed times, a
// machine that enrolled after the request counts as admitted after it.
func (g GrantScope) HasReporter(report *event.HostReported, latest Enrolment) bool {
	if len(g.Hosts) > 0 {
		cameLater := g.Filed < latest.Index && latest.Index <= report.Index && g.Asked < cmp.Or(latest.Admitted, broker.Never)
		return slices.Contains(g.Hosts, report.Host) && !cameLater
	}
	grant := broker.Grant{Labels: g.Labels}
	return grant.Names(report.Host, latest.Labels) || slices.ContainsFunc(latest.Former, func(f FormerLabels) bool {
		return f.Until > g.Filed && grant.Names(report.Host, f.Labels)
	})
}

// EnrolmentOf returns what an event enrols.
func EnrolmentOf(e *event.HostEnrolled) Enrolment {
	token := TokenIn(e.Proof)
	return Enrolment{Index: e.Index, Admitted: token.AdmittedAt(), Labels: token.Labels, Pool: token.Pool}
}
