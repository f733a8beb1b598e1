package history

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// EventsFor returns one page of the indexes of the events that may match an auditor's query. It includes the events
// that are needed to interpret the matches: requests, grants, host enrolments and policy revisions.
//
// A query that gives nothing but a time period finds only the events of requests and break-glass sessions.
func (h *History) EventsFor(l summary.Lookup, from uint64, limit int) []uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.derived.Index.find(l, h.derived.Detector.Events).from(from, limit)
}

// ReportsOf finds the reports that hosts sent about a request's grant, and returns one page of their event indexes.
//
// The caller must filter the result. It can include host enrolments, and reports from hosts that the grant does not
// cover. With skipEnds, reports that the grant has ended are left out where possible, but some may remain.
func (h *History) ReportsOf(id broker.RequestID, after uint64, limit int, skipEnds bool) []uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	n, known := h.derived.Index.numbers[string(id)]
	if !known {
		return nil
	}

	var found, skipped []uint64
	thread := h.derived.Index.Threads[n]
	if skipEnds && thread.ends != nil {
		skipped = slices.Collect(thread.ends.all)
	}

	after = max(after, thread.First)
	for flagged := range thread.Events.all {
		if len(found) == limit {
			break
		}
		// Each value is an event's index times two, plus one for a host report or enrolment (see thread.Events). Take
		// only those odd values, and only if the index is higher than the last. That loses no report, because reports
		// are stored in order. Only enrolments can be out of order.
		if flagged%2 == 1 && flagged/2 > after {
			after = flagged / 2
			if _, isSkipped := slices.BinarySearch(skipped, after); !isSkipped {
				found = append(found, after)
			}
		}
	}
	return found
}

// Revocation returns the event that revoked a grant; nil if none did.
func (h *History) Revocation(id broker.GrantID) (*event.GrantRevoked, error) {
	return h.eventIn[*event.GrantRevoked](id.Stem().Request())
}

// eventIn returns a request's first event of one type; nil if it has none.
func (h *History) eventIn[E event.Event](id broker.RequestID) (none E, err error) {
	all, err := h.EventsIn[E](id)
	if len(all) == 0 {
		return none, err
	}
	return all[0], err
}

// EventsIn returns a request's events of type E. It never finds host reports. If the request ended more than an hour
// ago, events that have been archived may be missing from the result.
func (h *History) EventsIn[E event.Event](id broker.RequestID) (all []E, err error) {
	var candidates []uint64
	h.mu.RLock()
	if n, known := h.derived.Index.numbers[string(id)]; known {
		for flagged := range h.derived.Index.Threads[n].Events.all {
			if flagged%2 == 0 {
				candidates = append(candidates, flagged/2)
			}
		}
	}
	h.mu.RUnlock()

	for _, index := range candidates {
		e, err := h.Event(index)
		if err != nil && !errors.Is(err, carryover.ErrArchived) {
			return nil, err
		}
		if found, is := e.(E); is {
			all = append(all, found)
		}
	}
	return all, nil
}

func (x *index) find(l summary.Lookup, size uint64) bits {
	found := newBits(size)
	threads, events := x.named(l.Question, size)
	// Track the range of event indexes in the result.
	first := size
	end := uint64(0)
	if l.First < l.End && l.ID == "" {
		first = l.First
		end = l.End
		for _, index := range events.from(first, int(min(size, end-first))) {
			if index < end {
				found.add(index)
			}
		}
	}

	var ofHost bits
	if h := x.Hosts[l.Host]; h != nil {
		found.addAll(h.Terms)
		ofHost = newBits(size).addAll(h.Events)
	}

	for n := range x.Threads {
		t := &x.Threads[n]
		if (threads != nil && !threads.has(uint64(n))) || !l.HasThread(t.ID) || !t.touches(l) {
			continue
		}
		first = min(first, t.First)
		end = max(end, t.Events.Last/2)
		// Include the policy revisions up to the end of the log. The grant selects hosts by label, and a later revision
		// may have given the host those labels.
		if t.ByLabel && l.Host != "" {
			end = size
		}
		for flagged := range t.Events.all {
			if flagged%2 == 0 || ofHost == nil || ofHost.has(flagged/2) {
				found.add(flagged / 2)
			}
		}
	}

	x.addPolicies(found, first, end)
	if l.Keys {
		found.addAll(x.Keys)
	}
	if l.Hosts {
		found.addAll(x.Policies)
		for _, h := range x.Hosts {
			found.addAll(h.Terms)
		}
	}
	return found
}

// named returns the threads and events that match all of q's filters by user, role and host. If q has none of these
// filters, both results are nil, which means "no restriction".
func (x *index) named(q summary.Question, size uint64) (threads, events bits) {
	narrow := func(p *postings, more ...indexes) {
		with := newBits(uint64(len(x.Threads))).addAll(p.Threads)
		for _, list := range more {
			with.addAll(list)
		}
		threads = threads.and(with)
		events = events.and(newBits(size).addAll(p.Events))
	}

	if q.Person != "" {
		narrow(cmp.Or(x.People[q.Person], &postings{}))
	}
	if q.Role != "" {
		narrow(cmp.Or(x.Roles[q.Role], &postings{}))
	}
	if q.Host != "" {
		h := cmp.Or(x.Hosts[q.Host], &host{})
		narrow(&h.postings, x.byLabelsOf(h)...)
	}
	return threads, events
}

// byLabelsOf returns the label-based requests that may have matched a host. The host must have had each requested label
// at some time.
func (x *index) byLabelsOf(h *host) (lists []indexes) {
	had := slices.Clone(h.Labels)
	for _, pool := range h.Pools {
		had = append(had, x.Pools[pool]...)
	}
	for _, same := range x.ByLabels {
		if !slices.ContainsFunc(same.Labels, func(label string) bool { return !slices.Contains(had, label) }) {
			lists = append(lists, same.Threads)
		}
	}
	return lists
}

// touches reports whether a request or break-glass session overlaps the time period of a query. It does if it was
// active during the period, or if one of its events happened or was logged during the period.
func (t *thread) touches(l summary.Lookup) bool {
	last := statement.Time(t.Until)
	if t.Open {
		last = max(last, l.Since)
	}
	return l.Overlaps(statement.Time(t.From), last) || (t.First < l.End && t.Events.Last/2 >= l.First)
}

// addPolicies adds the PolicyAdopted events of all revisions that were in force between two event indexes.
func (x *index) addPolicies(found bits, first, last uint64) {
	if first > last {
		return
	}
	var atFirst uint64
	for index := range x.Policies.all {
		if index <= first {
			atFirst = index
		} else if index <= last {
			found.add(index)
		}
	}
	found.add(atFirst)
}
