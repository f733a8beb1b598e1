package reader

import (
	"cmp"
	"errors"
	"sort"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// plan says which events to read.
type plan struct {
	summary.Lookup
	end          uint64 // the index after the last event that was logged in the period
	start, stop  uint64 // only events in [start, stop) are read
	whole        bool   // read every event of the period, even those that the index omits
	withPolicies bool   // read PolicyAdopted events in full; see the skim method

	index indexFunc // if nil, every event is read
	page  []uint64  // the first page of results from the index
}

func (s *Selection) plan() (plan, error) {
	l, end, err := s.findPeriod()
	if err != nil {
		return plan{}, err
	}

	restores, err := s.restoresFrom(cmp.Or(l.First, end))
	if err == nil && len(restores) > 0 {
		l, end, err = s.findPeriod(restores...)
	}
	if err != nil {
		return plan{}, err
	}

	p, err := s.planFor(l)
	p.end = end
	p.whole = !s.NamesSomething()
	return p, err
}

// findPeriod converts the query's time range to a range of log indexes. It returns the query with that range, and the
// index of the first event after the period.
func (s *Selection) findPeriod(restores ...*event.EpochBegun) (summary.Lookup, uint64, error) {
	size := s.auditLog.Head.Size
	first, errFirst := s.firstAt(s.Since, 0, restores...)
	end, err := s.firstAt(s.Until, size, restores...)
	l := summary.Lookup{Question: s.Question, First: first, End: end}
	if err == nil && s.Late && end < size {
		l.End, err = s.firstAt(s.Until.Add(summary.Prompt), size, restores...)
	}
	return l, end, cmp.Or(errFirst, err)
}

func (s *Selection) planFor(l summary.Lookup) (p plan, err error) {
	p = plan{Lookup: l, stop: s.auditLog.Head.Size}
	if s.index == nil || l.Question == (summary.Question{}) {
		return p, nil
	}

	index := s.index
	if s.across != nil {
		index, err = s.across.prepare(l)
	}
	if err == nil {
		p.page, err = index(l, 0)
	}
	if broker.KindOf(err) == broker.Unavailable {
		return p, nil // the broker may still be building its index, so read every event
	}
	p.index = index
	return p, err
}

// readVerifyingAhead is like the read method, for a callback that verifies the signatures of the events for which
// isNeeded returns true. Unless isNeeded is nil, it reads some events beyond the one at which the callback stops.
func (s *Selection) readVerifyingAhead(p plan, isNeeded func(event.Event) bool, take func(event.Event) error) error {
	if isNeeded == nil {
		return s.read(p, take)
	}

	var errRead error
	events := func(yield func(event.Event) bool) {
		errRead = s.read(p, func(e event.Event) error {
			if !yield(e) {
				return errEnough
			}
			return nil
		})
	}
	for e := range event.VerifyAhead(events, isNeeded) {
		if err := take(e); err != nil {
			return err
		}
	}
	return errRead
}

// read reads the events that the plan p selects, in log order, and passes each to the take function.
func (s *Selection) read(p plan, take func(event.Event) error) (err error) {
	get := s.skim
	if p.withPolicies {
		get = s.event
	}
	page := p.page
	more := len(p.page) > 0
	for next := p.start; next < p.stop; next++ {
		if inWhole := p.whole && next >= p.First && next < p.End; p.index != nil && !inWhole {
			for len(page) > 0 && page[0] < next {
				page = page[1:]
			}
			if len(page) == 0 && more {
				if page, err = p.index(p.Lookup, next); err != nil {
					return err
				}
				more = len(page) > 0
			}

			named := p.stop
			if len(page) > 0 {
				named = max(next, page[0])
			}
			if p.whole && next < p.First && p.First < p.End {
				named = min(named, p.First)
			}
			next = named
			if next >= p.stop {
				break
			}
		}

		e, err := get(next)
		if err == nil {
			err = take(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// knownRestores caches the restores from the event "start" on. Without the brokers' indexes, finding them means reading
// every event.
type knownRestores struct {
	start uint64
	all   []*event.EpochBegun
}

// restoresFrom returns the restores that were logged from an index on.
func (s *Selection) restoresFrom(start uint64) ([]*event.EpochBegun, error) {
	if start < s.knownRestores.start {
		found, err := s.findRestores(start)
		if err != nil {
			return found, err
		}
		*s.knownRestores = knownRestores{start, found}
	}
	all := s.knownRestores.all
	return all[sort.Search(len(all), func(i int) bool { return all[i].Index >= start }):], nil
}

func (s *Selection) findRestores(start uint64) ([]*event.EpochBegun, error) {
	finder := *s
	if start >= s.log.First() {
		// Do not search the archive. The query below also matches identity providers' keys, and would open the archive
		// just for those.
		finder.across = nil
	}
	events, _, err := finder.outline(summary.Lookup{Keys: true}, start)
	return only[*event.EpochBegun](events), err
}

// firstAt returns the index of the first event at or after the given time. If that time is zero, it returns the
// "without" argument as a default.
//
// Event times normally only increase. The exception is a restore after the brokers' clocks were ahead, which sets the
// time back. Earlier events with a later date are then treated as if they happened at that restore. If the caller does
// not pass the restores, the result may be too low, but never too high.
func (s *Selection) firstAt(at statement.Time, without uint64, restores ...*event.EpochBegun) (index uint64, err error) {
	if at == 0 {
		return without, nil
	}

	isLate := func(index uint64) bool {
		e, errRead := s.skim(index)
		err = cmp.Or(err, errRead)
		return err != nil || e.Head().At >= at
	}

	first := uint64(0)
	end := s.auditLog.Head.Size
	if s.across != nil && s.across.auditLog.dropped.Size > 0 {
		if first, end, err = s.across.around(at, isLate, s.event); err != nil {
			return 0, err
		}
	}
	for _, restore := range restores {
		if restore.At < at {
			first = max(first, restore.Index+1)
		}
	}
	if first > end {
		end = s.auditLog.Head.Size
	}

	index = first + uint64(sort.Search(int(end-first), func(i int) bool { return isLate(first + uint64(i)) }))
	return index, err
}

// event returns one event of the audit log. The index must be below the checkpoint's size.
func (s *Selection) event(index uint64) (event.Event, error) {
	leaf, err := s.leaf(index)
	if err != nil {
		return nil, err
	}
	return decode(leaf)
}

// skim is like the event method, but leaves the policy out of a PolicyAdopted event if s.chain has that revision.
// Policies can be most of a log's bytes, so it remembers these events to avoid downloading them again.
func (s *Selection) skim(index uint64) (event.Event, error) {
	if e := s.revisions[index]; e != nil {
		return e, nil
	}
	e, err := s.event(index)
	if adopted, is := e.(*event.PolicyAdopted); is && err == nil && adopted.Revision <= s.chain.Ref().Revision {
		adopted.Proof = statement.Proof{}
		s.revisions[index] = e
	}
	return e, err
}

// decode is like event.DecodeUnchecked, but tells the user to upgrade if the event or its rules version is from a later
// release.
func decode(leaf []byte) (event.Event, error) {
	e, err := event.DecodeUnchecked(leaf)
	if cause := cmp.Or(err, event.CheckRulesIn(e)); errors.Is(cause, event.ErrUnknownVersion) {
		return nil, verifylog.TooOld("the audit log", cause)
	}
	return e, err
}

func (s *Selection) leaf(index uint64) ([]byte, error) {
	if leaf := s.across.keptLeaf(index); leaf != nil {
		return leaf, nil
	}
	if leaf := s.across.leafOfLost(index); leaf != nil {
		return leaf, nil
	}
	leaf, err := s.auditLog.Leaf(index)
	if err != nil && broker.KindOf(err) == "" {
		err = failed(verifyHint, "the audit log failed verification: %v", err)
	}
	return leaf, err
}
