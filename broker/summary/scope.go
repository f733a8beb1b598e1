package summary

import (
	"maps"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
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

// GrantScope is what a grant names, as far as the record has been read. The zero value names no host.
type GrantScope struct {
	Filed  uint64 // the index of its request
	Hosts  []statement.HostName
	Labels map[string]string
}

// Enrolment is the latest enrolment under a host's name.
type Enrolment struct {
	Index  uint64
	Labels map[string]string
	Pool   statement.PoolName // see Under
}

// HasReporter reports whether a report comes from one of the grant's hosts: any host can name any grant. A machine that
// got its name after the request is another one, unless the grant is by label.
func (g GrantScope) HasReporter(report *event.HostReported, host Enrolment) bool {
	if len(g.Hosts) == 0 {
		return policy.Selector{Labels: g.Labels}.Selects(report.Host, host.Labels)
	}
	return slices.Contains(g.Hosts, report.Host) && (host.Index <= g.Filed || report.Index < host.Index)
}

// EnrolmentOf returns what an event enrols.
func EnrolmentOf(e *event.HostEnrolled) Enrolment {
	token := TokenIn(e.Proof)
	return Enrolment{e.Index, token.Labels, token.Pool}
}
