package fsm

import (
	"cmp"
	"iter"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file is the only place that works out which hosts have not confirmed the early end of a grant. It only reads the
// state, and no decision depends on it. If the state cannot tell whether a host had the grant, the host is assumed to
// have had it.

// EarlyEnd is a grant that ended before the time that its hosts were told: it was revoked or returned, or a policy
// revision shortened it.
type EarlyEnd struct {
	Request
	Until       statement.Time    // a host that has not heard of the end may run the grant's sessions until then
	Confirmed   int               // how many of the grant's hosts have reported the end
	Unconfirmed []UnconfirmedHost // hosts that have not reported the end, sorted by name
}

// UnconfirmedHost is a host that may have a grant and has not reported its end.
type UnconfirmedHost struct {
	Name    statement.HostName
	Listing Listing
	SeenAt  statement.Time // when the host last sent a report; zero if never or unknown
}

// Listing says whether a machine is still in the list of hosts.
type Listing string

// The values of Listing.
const (
	HostEnrolled Listing = "enrolled"
	HostDropped  Listing = "dropped" // dropped from its pool; can still confirm a grant's end after rejoining
	HostRemoved  Listing = "removed" // removed by an operator; brokers accept no more reports from it
)

// EarlyEndOf works out which hosts have confirmed that a grant ended early. The iterator yields one result, or none if
// the grant has not ended early.
//
// The result is an iterator so that the work can be done after releasing the state's lock. A grant that selects hosts
// by label has to be compared with every host.
func (s *State) EarlyEndOf(r Request, now statement.Time) iter.Seq[EarlyEnd] {
	if !r.endedEarly(now) {
		return slices.Values([]EarlyEnd(nil))
	}
	machines := s.machines()
	until := sessionsUntil(&r, s.extensions())
	return func(yield func(EarlyEnd) bool) { yield(machines.earlyEnd(r, until)) }
}

// UnconfirmedEnds iterates over the grants that were ended early, but may still work on some host. That is possible
// until the host confirms the end, or the grant's original window is over.
//
// It yields only the grants that the callback accepts, oldest first. Release the state's lock before iterating.
func (s *State) UnconfirmedEnds(now statement.Time, wanted func(*Request) bool) iter.Seq[EarlyEnd] {
	machines := s.machines()
	extensions := s.extensions()
	ended := slices.DeleteFunc(valuesOf(s.requests), func(r *Request) bool {
		return !r.endedEarly(now) || now >= sessionsUntil(r, extensions) || !wanted(r)
	})
	return func(yield func(EarlyEnd) bool) {
		slices.SortFunc(ended, func(a, b *Request) int { return cmp.Compare(a.Index, b.Index) })
		for _, r := range ended {
			if end := machines.earlyEnd(*r, sessionsUntil(r, extensions)); len(end.Unconfirmed) > 0 && !yield(end) {
				return
			}
		}
	}
}

// machines is an immutable view of the current and former hosts, with the policy revisions that determine their labels.
type machines struct {
	chain   policy.Chain
	hosts   hostTable
	dropped table[string, *droppedHost]
	removed []*RemovedHost
}

func (s *State) machines() *machines {
	return &machines{s.chain, s.hosts.clone(), s.dropOrder.clone(), valuesOf(s.removedHosts)}
}

func (r *Request) endedEarly(now statement.Time) bool {
	return r.Grant != nil && (r.Grant.Ended != nil || (r.FormerUntil != 0 && now >= r.Grant.Until))
}

// extensions returns the granted extensions of each grant.
func (s *State) extensions() map[broker.GrantID][]*Request {
	of := map[broker.GrantID][]*Request{}
	for _, r := range s.requests {
		if r.Grant != nil && r.Grant.Extends != "" {
			of[r.Grant.Extends] = append(of[r.Grant.Extends], r)
		}
	}
	return of
}

// sessionsUntil returns until when a grant's sessions can run on a host that has not heard of the grant's early end.
// That is the original end of the grant or of its last extension, because sessions continue under extensions.
func sessionsUntil(r *Request, extensions map[broker.GrantID][]*Request) statement.Time {
	until := r.lastMoment()
	for _, next := range extensions[r.Grant.ID] {
		until = max(until, sessionsUntil(next, extensions))
	}
	return until
}

func (m *machines) earlyEnd(r Request, until statement.Time) EarlyEnd {
	end := EarlyEnd{Request: r, Until: until}
	count := func(host UnconfirmedHost, confirmed bool) {
		if confirmed {
			end.Confirmed++
		} else {
			end.Unconfirmed = append(end.Unconfirmed, host)
		}
	}

	known := map[statement.HostName]bool{}
	for _, h := range m.enrolledHostsOf(&r) {
		_, confirmed := r.EndedOn.of(h.Name)
		count(UnconfirmedHost{h.Name, HostEnrolled, h.SeenAt}, confirmed)
	}

	// This function counts a host that was removed or dropped. Confirmations are stored by host name, so ignore any
	// from after the host left: they come from a new host with the same name.
	former := func(host UnconfirmedHost, leftIndex uint64, leftAt statement.Time) {
		if leftIndex > r.Index && m.formerCouldHonour(&r, host.Name) {
			ended, reported := r.EndedOn.of(host.Name)
			count(host, reported && ended.At < leftAt)
		}
		if len(r.Grant.Hosts) > 0 {
			known[host.Name] = true
		}
	}
	for d := range m.dropped.values() {
		former(UnconfirmedHost{d.Host.Name, HostDropped, d.Host.SeenAt}, d.Index, d.At)
	}
	for _, f := range m.removed {
		former(UnconfirmedHost{Name: f.Name, Listing: HostRemoved}, f.Index, f.At)
	}

	for _, name := range r.Grant.Hosts { // Also count named hosts that were dropped from a pool and are no longer in the state.
		if !known[name] && m.hosts.at(name) == nil {
			_, confirmed := r.EndedOn.of(name)
			count(UnconfirmedHost{Name: name, Listing: HostDropped}, confirmed)
		}
	}

	slices.SortFunc(end.Unconfirmed, func(a, b UnconfirmedHost) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Listing, b.Listing), cmp.Compare(a.SeenAt, b.SeenAt))
	})
	return end
}

// enrolledHostsOf returns the enrolled hosts that may have had a grant before it ended, in no order.
func (m *machines) enrolledHostsOf(r *Request) (hosts []*EnrolledHost) {
	endedAt := r.Grant.Until
	if r.Grant.Ended != nil {
		endedAt = r.Grant.Ended.At
	}
	add := func(h *EnrolledHost) {
		if h != nil && (h.At <= endedAt || h.HadIdentity) && couldHonour(m.chain, r, h) {
			hosts = append(hosts, h)
		}
	}

	for _, name := range r.Grant.Hosts {
		add(m.hosts.at(name))
	}
	if r.Grant.HasOpenHosts() {
		for h := range m.hosts.values() {
			add(h)
		}
	}
	return hosts
}

// couldHonour reports whether the grant applied to a host under any revision since the request.
func couldHonour(c policy.Chain, r *Request, h *EnrolledHost) bool {
	return broker.LastSelecting(c, r.Body.Policy.Revision, r.Grant.Scope, h.Name, h.labelsUnder) != 0
}

// formerCouldHonour reports whether a grant may have applied to a host that has since been removed or dropped. The
// labels of such a host are known only if it was in a pool. Any other host is assumed to have matched the grant's
// labels.
func (m *machines) formerCouldHonour(r *Request, name statement.HostName) bool {
	if !r.Grant.HasOpenHosts() {
		return slices.Contains(r.Grant.Hosts, name)
	}
	wasInPool := false
	last := broker.LastSelecting(m.chain, r.Body.Policy.Revision, r.Grant.Scope, name, func(doc *policy.Document) map[string]string {
		pool, inPool := doc.PoolOf(string(name))
		wasInPool = wasInPool || inPool
		return doc.LabelsOf(name, pool, nil)
	})
	return last != 0 || !wasInPool
}
