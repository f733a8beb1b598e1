package archive

import (
	"context"
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// EventsFor returns the sorted log indexes of the archived events that are needed to answer the query l. The caller
// must add the range from l.First to l.End itself. The search stops at the log index "end", which must be the end of a
// period.
//
// A request or break-glass session matches if it has the query's ID, or if it was open or had an event in the query's
// time range. The query's user and role are ignored. The result has all events of each match, plus the enrolments and
// policies needed to interpret them.
//
// The "named" argument is the sorted list of archived events that a broker's index returned for the same query. It
// matters if the query's time range begins after the searched periods, because the broker then knows best what was
// still open. In that case, a request or session matches only if its first event is in the list.
func (a *Archive) EventsFor(ctx context.Context, l summary.Lookup, end uint64, named []uint64) ([]uint64, error) {
	s := search{Lookup: l, end: end, named: named, later: map[string]thread{}, earliest: min(l.First, end)}
	if l.ID != "" {
		s.earliest = end
	}

	var policies []uint64
	var lost Damage
	for _, p := range slices.Backward(a.periods) {
		if p.First >= end {
			continue
		}
		links, err := a.linksOf(ctx, p)
		if err != nil {
			return nil, err
		}

		if p.Lost && s.needsLost(p, links) {
			return nil, Damage{p.lostFault()}
		}
		if !p.Lost && s.needsRequestsOf(p, links) {
			requests, err := a.readIndex(ctx, p, threadsFile, func(all []*thread) []*thread { return all })
			if err != nil {
				return nil, err
			}
			s.addThreads(requests)
		}
		s.addThreads(links.Threads)
		if p.Lost {
			lost = Damage{p.lostFault()}
		}

		s.add(links.Terms[l.Host])
		if l.Keys {
			s.add(links.Keys)
		}
		if l.Hosts {
			s.add(slices.Concat(append(slices.Collect(maps.Values(links.Terms)), links.Policies)...))
		}
		policies = append(policies, links.Policies...)
	}

	for t := range maps.Values(s.later) { // add the remaining requests and sessions, whose first event was not found
		s.addIfFits(t)
	}
	if l.ID != "" && s.latest == 0 && lost != nil { // the ID was not found, but may be among the events that the archive has lost
		return nil, lost
	}

	s.addPolicies(policies)
	return lists.SortedSet(s.found), nil
}

func (a *Archive) linksOf(ctx context.Context, p Period) (*links, error) {
	if a.links[p.Number] == nil {
		var l links
		var err error
		if p.Lost {
			l, err = a.linksOfLost(ctx, p)
		} else {
			l, err = a.readIndex(ctx, p, linksFile, func(l links) []*thread { return l.Threads })
		}
		if err != nil {
			return nil, err
		}
		a.links[p.Number] = &l
	}
	return a.links[p.Number], nil
}

// readIndex reads one of a period's two index files, threadsFile or linksFile. The content is unverified. gzip's
// checksum catches accidental damage, but a forged index is detected only by Archive.Verify.
func (a *Archive) readIndex[T links | []*thread](ctx context.Context, p Period, base string, threads func(T) []*thread) (T, error) {
	data, err := a.reader(ctx).content(p.file(base))
	if err != nil {
		return *new(T), err
	}
	index, err := parseIndex(data, threads)
	if err == nil && slices.ContainsFunc(threads(index), func(t *thread) bool { return t.Events[0] < p.First || t.Events[0] >= p.Size }) {
		err = errors.New("it is the index of another period")
	}
	if err != nil {
		return index, Damage{faultIn(p.file(base), err)}
	}
	return index, nil
}

func parseIndex[T links | []*thread](data []byte, threads func(T) []*thread) (index T, err error) {
	if err = statement.DecodeStrict(data, &index); err != nil {
		return index, err
	}
	if slices.ContainsFunc(threads(index), func(t *thread) bool { return t == nil || len(t.Events) == 0 }) {
		return index, errors.New("it lists a request or session that has no events")
	}
	return index, nil
}

// search is one run of EventsFor, from the newest period to the oldest.
type search struct {
	summary.Lookup
	end   uint64
	named []uint64

	// The requests and sessions that were seen in later periods, and whose first event has not been found yet.
	later            map[string]thread
	found            []uint64
	earliest, latest uint64 // the lowest and highest log index among the matching requests and sessions
}

func (s *search) needsRequestsOf(p Period, l *links) bool {
	next, _ := slices.BinarySearch(s.named, p.First)
	return s.ID != "" || (next < len(s.named) && s.named[next] < p.Size) || s.hasLaterThatFits() ||
		s.touches(thread{From: l.From, Until: l.Until, Events: []uint64{p.First, p.Size - 1}})
}

// hasLaterThatFits reports whether the search still has to find the first event of a matching request.
func (s *search) hasLaterThatFits() bool {
	for t := range maps.Values(s.later) {
		if !t.IsEntry && s.fits(t) {
			return true
		}
	}
	return false
}

func (s *search) addThreads(all []*thread) {
	for _, part := range slices.Backward(all) {
		if t := s.withLater(*part); t.Begins {
			delete(s.later, t.ID)
			s.addIfFits(t)
		} else {
			s.later[t.ID] = t
		}
	}
}

func (s *search) withLater(t thread) thread {
	if rest, goesOn := s.later[t.ID]; goesOn {
		t.cover(rest.From, rest.Until)
		t.Events = slices.Concat(t.Events, rest.Events)
		t.Enrolments = slices.Concat(t.Enrolments, rest.Enrolments)
		t.Left = t.Left || rest.Left
	}
	return t
}

func (s *search) fits(t thread) bool {
	if s.ID != "" {
		return t.ID != "" && s.HasThread(t.ID)
	}
	_, isNamed := slices.BinarySearch(s.named, t.Events[0])
	return isNamed || s.touches(t)
}

func (s *search) touches(t thread) bool {
	if t.IsEntry && t.Begins && !t.Left {
		t.Until = max(t.Until, s.Since)
	}
	return s.First < s.end && (s.Overlaps(t.From, t.Until) || (t.Events[0] < s.End && t.Events[len(t.Events)-1] >= s.First))
}

func (s *search) addIfFits(t thread) {
	if s.fits(t) {
		s.earliest = min(s.earliest, t.Events[0])
		s.latest = max(s.latest, t.Events[len(t.Events)-1])
		s.add(t.Events)
		s.add(t.Enrolments)
	}
}

func (s *search) add(indexes []uint64) {
	for _, index := range indexes {
		if index < s.end && (s.ID != "" || index < s.First || index >= s.End) {
			s.found = append(s.found, index)
		}
	}
}

// addPolicies adds the policy revisions that were in force between the earliest and the latest matching event.
func (s *search) addPolicies(all []uint64) {
	slices.Sort(all)
	first, _ := slices.BinarySearch(all, s.earliest+1)
	end, _ := slices.BinarySearch(all, max(s.earliest, s.latest)+1)
	s.add(all[max(0, first-1):end])
}
