package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"

	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file is the one place that works out which hosts have not confirmed the early end of a grant. It only reads the
// state, and no decision depends on it. Where the state cannot tell whether a host had the grant, it counts the host.

// EarlyEnd is a grant that ended before the time that its hosts were told: it was revoked or returned, or a policy
// revision shortened it.
type EarlyEnd struct {
	Request
	Until       statement.Time    // a host that has not heard of the end may run the grant's sessions until then
	Confirmed   int               // how many of its hosts have reported the end
	Unconfirmed []UnconfirmedHost // the others, sorted by name
}

// UnconfirmedHost is a host that may have a grant and has not reported its end.
type UnconfirmedHost struct {
	Name    statement.HostName
	Listing Listing
	SeenAt  statement.Time // of its last report; zero if it made none or is no longer known
}

// Listing says whether a machine is still in the list of hosts.
type Listing string

// The listings.
const (
	HostEnrolled Listing = "enrolled"
	HostDropped  Listing = "dropped" // from its pool; it can confirm if it returns
	HostRemoved  Listing = "removed" // by an operator; brokers take no more reports from it
)

// EarlyEndOf returns how far the end of a grant has come, and false if the grant has not ended early.
func (s *State) EarlyEndOf(r Request, now statement.Time) (EarlyEnd, bool) {
	if !r.endedEarly(now) {
		return EarlyEnd{}, false
	}
	return s.earlyEnd(r, sessionsUntil(&r, s.extensions())), true
}

// UnconfirmedEnds returns the early ends that some host has not confirmed and whose window is not over, in the order
// filed. It looks only at the requests that wanted accepts.
func (s *State) UnconfirmedEnds(now statement.Time, wanted func(*Request) bool) []EarlyEnd {
	var ends []EarlyEnd
	extensions := s.extensions()
	for _, r := range s.RequestsWhere(func(r *Request) bool {
		return r.endedEarly(now) && now < sessionsUntil(r, extensions) && wanted(r)
	}) {
		if end := s.earlyEnd(r, sessionsUntil(&r, extensions)); len(end.Unconfirmed) > 0 {
			ends = append(ends, end)
		}
	}
	return ends
}

func (r *Request) endedEarly(now statement.Time) bool {
	return r.Grant != nil && (r.Grant.Ended != nil || r.FormerUntil != 0 && now >= r.Grant.Until)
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

// sessionsUntil returns when the sessions of a grant end on a host that hears nothing more. They continue under the
// grant's extensions.
func sessionsUntil(r *Request, extensions map[broker.GrantID][]*Request) statement.Time {
	until := r.lastMoment()
	for _, next := range extensions[r.Grant.ID] {
		until = max(until, sessionsUntil(next, extensions))
	}
	return until
}

func (s *State) earlyEnd(r Request, until statement.Time) EarlyEnd {
	end := EarlyEnd{Request: r, Until: until}
	count := func(host UnconfirmedHost, confirmed bool) {
		if confirmed {
			end.Confirmed++
		} else {
			end.Unconfirmed = append(end.Unconfirmed, host)
		}
	}
	known := map[statement.HostName]bool{}
	for _, h := range s.enrolledHostsOf(&r) {
		_, confirmed := r.EndedOn.of(h.Name)
		count(UnconfirmedHost{h.Name, HostEnrolled, h.SeenAt}, confirmed)
	}
	// Reports are kept by name. One from after a machine left is from another machine that has its name now.
	former := func(host UnconfirmedHost, leftIndex uint64, leftAt statement.Time) {
		if leftIndex > r.Index && s.newestRevisionCovering(&r, host.Name, nil) != 0 {
			ended, reported := r.EndedOn.of(host.Name)
			count(host, reported && ended.At < leftAt)
		}
		if len(r.Grant.Hosts) > 0 {
			known[host.Name] = true
		}
	}
	for _, d := range s.droppedHosts {
		former(UnconfirmedHost{d.Host.Name, HostDropped, d.Host.SeenAt}, d.Index, d.At)
	}
	for _, f := range s.removedHosts {
		former(UnconfirmedHost{Name: f.Name, Listing: HostRemoved}, f.Index, f.At)
	}
	for _, name := range r.Grant.Hosts { // a dropped host may have been forgotten
		if !known[name] && s.hosts.at(name) == nil {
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
func (s *State) enrolledHostsOf(r *Request) (hosts []*EnrolledHost) {
	endedAt := r.Grant.Until
	if r.Grant.Ended != nil {
		endedAt = r.Grant.Ended.At
	}
	add := func(h *EnrolledHost) {
		if h == nil || h.At > endedAt {
			return
		}
		revision := s.newestRevisionCovering(r, h.Name, h)
		// A host that got other labels is not told of the end. The new policy has ended its sessions, if it has
		// signed a report under that policy.
		relabelled := revision < uint64(len(s.adopted)) && !r.Grant.Names(h.Name, h.Labels)
		if revision != 0 && !(relabelled && h.Revision > revision) {
			hosts = append(hosts, h)
		}
	}
	for _, name := range r.Grant.Hosts {
		add(s.hosts.at(name))
	}
	if r.Grant.HasOpenHosts() {
		for h := range s.hosts.values() {
			add(h)
		}
	}
	return hosts
}

// newestRevisionCovering returns the newest policy revision under which a grant covers a host, and 0 if none since the
// request does. All of them count, because a host that is cut off keeps the revision that it has. enrolled is nil for
// a machine that has left; the state then knows its labels only if it was in a pool.
func (s *State) newestRevisionCovering(r *Request, name statement.HostName, enrolled *EnrolledHost) uint64 {
	g, newest := *r.Grant, s.chain.Ref().Revision
	switch {
	case !g.HasOpenHosts() && !slices.Contains(g.Hosts, name):
		return 0
	case len(g.Labels) == 0:
		return newest
	}
	var inPool bool
	for revision := newest; revision >= max(r.Body.Policy.Revision, 1); revision-- {
		doc, _ := s.chain.At(revision)
		labels, known := labelsUnder(doc, name, enrolled)
		if g.Reach = doc.Roles[g.Role].Hosts; known && hostverify.Names(g, name, labels) {
			return revision
		}
		inPool = inPool || known
	}
	if enrolled == nil && !inPool {
		return newest
	}
	return 0
}

// labelsUnder returns the labels that a host has under a policy revision, if they are known.
func labelsUnder(doc *policy.Document, name statement.HostName, enrolled *EnrolledHost) (map[string]string, bool) {
	if enrolled != nil && enrolled.Pool == "" {
		return enrolled.labelsUnder(doc), true
	}
	pool, inPool := doc.PoolOf(string(name))
	return doc.LabelsOf(name, pool, nil), inPool
}
