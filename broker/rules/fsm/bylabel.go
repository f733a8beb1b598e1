package fsm

import (
	"iter"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file handles requests that select hosts by label instead of by name.

// Concerns reports whether a host must be told about a request. That is the case if the request selected the host under
// any revision since it was made. Even a host that is no longer selected must learn when the grant ends, because a
// later revision could select it again.
func (s *State) Concerns(r Request, name statement.HostName) bool {
	if len(r.Body.Labels) == 0 {
		return slices.Contains(r.Body.Hosts, name)
	}
	host, enrolled := s.hosts.get(name)
	widest := r.widestScope(s.chain.Current())
	return enrolled && broker.LastSelecting(s.chain, r.Body.Policy.Revision, widest, name, host.labelsUnder) != 0
}

// NewlySelecting returns the label-based requests that select a host under the given revision but not under the
// previous one.
func (s *State) NewlySelecting(name statement.HostName, revision uint64) (found []Request) {
	host, isEnrolled := s.hosts.get(name)
	if !isEnrolled || revision < 2 {
		return nil
	}

	selects := func(r *Request, revision uint64) bool {
		doc, _ := s.chain.At(revision)
		return r.widestScope(doc).Selects(name, host.labelsUnder(doc))
	}
	for _, stem := range s.byLabel {
		r := s.requests[stem]
		if r.Body.Policy.Revision < revision && selects(r, revision) && !selects(r, revision-1) {
			found = append(found, *r)
		}
	}
	return found
}

// widestScope selects the hosts that a request would get under the given policy if no approver narrowed them down.
func (r *Request) widestScope(doc *policy.Document) broker.Scope {
	return broker.Scope{Role: r.Body.Role, Hosts: r.Body.Hosts, Labels: r.Body.Labels, Reach: doc.Roles[r.Body.Role].Hosts}
}

// HostsOf returns the enrolled hosts that a request selects now, sorted. Release the state's lock before iterating,
// because matching labels scans every host.
func (s *State) HostsOf(r Request) iter.Seq[*EnrolledHost] {
	hosts := s.HostList()
	if len(r.Body.Labels) == 0 {
		return hosts.Named(r.Body.Hosts)
	}
	widest := r.widestScope(s.chain.Current())
	return hosts.Where(func(h *EnrolledHost) bool { return widest.Selects(h.Name, h.Labels) })
}

// GrantNames reports whether a grant covers a host. A removed host has no labels, so only its name is considered.
func (s *State) GrantNames(g *broker.Grant, name statement.HostName) bool {
	host, _ := s.Host(name)
	return g.Names(name, host.Labels)
}

// checkLabels refuses a request whose host labels contradict those of the role. An example is a request for tier=web if
// the role covers only tier=db.
func checkLabels(r statement.Request, role policy.Role) error {
	if len(r.Labels) > 0 && len(role.Hosts.Labels) > 0 && !role.Hosts.MayOverlap(policy.Selector{Labels: r.Labels}) {
		return broker.Refuse(broker.Denied, "labels-elsewhere", r.Role, labelsText(r.Labels))
	}
	return nil
}

// staysWithin reports whether grant g covers every host that request r selects.
func (s *State) staysWithin(r statement.Request, g *broker.Grant) bool {
	if len(r.Labels) > 0 {
		return len(g.Hosts) == 0 && policy.Selector{Labels: g.Labels}.Selects("", r.Labels)
	}
	return !slices.ContainsFunc(r.Hosts, func(name statement.HostName) bool { return !s.GrantNames(g, name) })
}

func labelsText(labels map[string]string) string {
	return strings.Join(text.Labels(labels), ",")
}
