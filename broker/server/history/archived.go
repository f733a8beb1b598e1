package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// First returns the index of the first event that is not archived.
func (h *History) First() uint64 { return h.log.First() }

// Release prepares for dropping the events with index < size. It copies those that the history still needs, and saves
// the history file.
func (r Runner) Release(ctx context.Context, size uint64) error {
	if err := r.CatchUp(ctx); err != nil {
		return err
	}
	subjects, err := r.allSubjectsBefore(size)
	if err != nil {
		return err
	}

	r.mu.Lock()
	retained, err := r.neededBefore(size)
	if err == nil {
		r.derived.Retained = retained
		r.derived.Subjects = subjects
	}
	r.mu.Unlock()

	if err == nil {
		err = r.save(r.File)
	}
	if err != nil {
		return fmt.Errorf("cannot save the history file: %w", err)
	}
	return nil
}

// neededBefore returns the events with index < size that API responses and notifications still need. The history keeps
// a copy of those events when that part of the audit log is archived. The caller holds mu.
//
// For a request that users may still look up, all events except host reports are needed. For a break-glass session that
// is still open, its first event is needed. For one that awaits review, the report of its end is needed. The answers to
// eligibility reviews are needed too.
func (h *History) neededBefore(size uint64) (map[uint64][]byte, error) {
	d := h.derived.Detector
	needed := d.Answers()
	for _, t := range h.derived.Index.Threads {
		switch {
		case t.First >= size:
		case t.Open:
			needed = append(needed, t.First)
		case d.AwaitsReview(t.ID):
			ends, err := h.endsOf(t)
			if err != nil {
				return nil, err
			}
			needed = append(needed, ends...)
		case d.IsCurrent(broker.RequestID(t.ID)):
			for flagged := range t.Events.all {
				if flagged%2 == 0 {
					needed = append(needed, flagged/2)
				}
			}
		}
	}

	found := map[uint64][]byte{}
	for _, index := range needed {
		if index >= size {
			continue
		}
		leaf, err := h.leaf(index, h.derived.Retained)
		if err == nil {
			found[index] = leaf
		} else if !errors.Is(err, carryover.ErrArchived) {
			return nil, err
		}
	}
	return found, nil
}

// endsOf returns the indexes of the host reports that say a break-glass session has ended. The caller holds mu.
func (h *History) endsOf(entry thread) (ends []uint64, _ error) {
	for flagged := range entry.Events.all {
		leaf, err := h.leaf(flagged/2, h.derived.Retained)
		if errors.Is(err, carryover.ErrArchived) {
			continue
		} else if err != nil {
			return nil, err
		}
		if e, err := event.DecodeUnchecked(leaf); err == nil && summary.Of(e).Detail == string(statement.HostLeft) {
			ends = append(ends, flagged/2)
		}
	}
	return ends, nil
}

// forget removes the events with index < first from the indexes, so that the indexes do not grow with the archive.
func (d *derived) forget(first uint64) {
	d.First = first
	maps.DeleteFunc(d.ByPerson, func(_ statement.Person, l *indexes) bool {
		*l = l.where(func(index uint64) bool { return index >= first })
		return len(l.Steps) == 0
	})
	d.Index.forget(first, d.Detector)
}

// forget removes archived events (those with index < first) from the index. A request or break-glass session is kept if
// it has newer events, or may still get some. Older events that are needed to interpret what remains, such as policies,
// are kept too.
func (x *index) forget(first uint64, d *alert.Detector) {
	var kept []thread
	renumbered := map[uint64]uint64{}
	begins := map[uint64]bool{}
	for n, t := range x.Threads {
		if t.Events.Last/2 >= first || t.Open || d.AwaitsReview(t.ID) || d.Requests[broker.RequestID(t.ID)] != nil {
			renumbered[uint64(n)] = uint64(len(kept))
			begins[t.First] = true
			kept = append(kept, t)
		}
	}
	x.Threads = kept
	x.resume()

	renumber := func(threads *indexes) (isEmpty bool) {
		old := *threads
		*threads = indexes{}
		for n := range old.all {
			if to, isKept := renumbered[n]; isKept {
				threads.add(to)
			}
		}
		return len(threads.Steps) == 0
	}
	narrow := func(p *postings) (isEmpty bool) {
		p.Events = p.Events.where(func(index uint64) bool { return index >= first || begins[index] })
		return renumber(&p.Threads) && len(p.Events.Steps) == 0
	}

	maps.DeleteFunc(x.People, func(_ statement.Person, p *postings) bool { return narrow(p) })
	maps.DeleteFunc(x.Roles, func(_ statement.RoleName, p *postings) bool { return narrow(p) })
	maps.DeleteFunc(x.ByLabels, func(_ string, l *labelled) bool { return renumber(&l.Threads) })
	maps.DeleteFunc(x.Hosts, func(name statement.HostName, h *host) bool {
		h.Terms = h.Terms.fromLastBefore(first, h.Enrolled)
		return narrow(&h.postings) && h.Terms.Last < first && d.Hosts[name] == nil
	})
}

// where returns the numbers that pass the filter.
func (l indexes) where(keep func(uint64) bool) (kept indexes) {
	for n := range l.all {
		if keep(n) {
			kept.add(n)
		}
	}
	return kept
}

// fromLastBefore returns the tail of an ascending list, starting at the last number that is less than "first". For
// example, [1 4 7 9] with first=8 gives [7 9]. If the list contains the number "also", that number is kept too.
func (l indexes) fromLastBefore(first, also uint64) indexes {
	all := slices.Collect(l.all)
	at, _ := slices.BinarySearch(all, first)
	return l.where(func(n uint64) bool { return at == 0 || n >= all[at-1] || n == also })
}

// hasArchivedSince reports whether any event at or after the given time may have been archived.
func (h *History) hasArchivedSince(at statement.Time) bool {
	first := h.First()
	if first == 0 {
		return false
	}
	e, err := h.Event(first)
	return err != nil || e.Head().At >= at
}
