package reader

import (
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// EachEarlier calls take once with each verified event from before the period that matches one of the questions, in no
// particular order. It leaves out hosts' reports. If it cannot read the archive, it skips the archived events and
// returns false. Call it after EachVerified.
func (s *Selection) EachEarlier(wanted []summary.Question, take func(event.Event, summary.Event)) (isWhole bool, err error) {
	if s.enrolments == nil {
		return false, nil
	}
	lookups := wanted
	if s.index == nil && len(wanted) > 0 { // one pass over the log serves all questions
		lookups = []summary.Question{{}}
	}

	isTaken := map[uint64]bool{}
	takeWanted := func(e event.Event, row summary.Event) error {
		matches := func(q summary.Question) bool { return row.At >= q.Since && s.members.all.Fits(q, row) }
		if !row.ByHost() && !isTaken[row.Index] && slices.ContainsFunc(wanted, matches) && isGenuine(s.enrolments, e, row) {
			isTaken[row.Index] = true
			take(e, row)
		}
		return nil
	}

	isWhole = true
	for _, q := range lookups {
		err := s.eachBefore(q, takeWanted)
		if errors.Is(err, ErrNeedsArchive) {
			isWhole = false
			if oldest, errOldest := s.event(s.log.First()); errOldest == nil {
				q.Since = oldest.Head().At.Add(policy.MaxWindow + 2*statement.Day) // no grant from the archive lasts this long
				err = s.eachBefore(q, takeWanted)
			}
		}
		if err != nil && !errors.Is(err, ErrNeedsArchive) && broker.KindOf(err) != broker.Missing {
			return false, err
		}
	}
	return isWhole, nil
}

// eachBefore runs a query that ends where the period begins.
func (s *Selection) eachBefore(q summary.Question, take func(event.Event, summary.Event) error) error {
	if q.Since >= s.Since {
		return nil
	}
	q.Until = s.Since
	earlier := s.withQuery(q)
	earlier.Late = false
	if s.across != nil { // later queries must not need the archive just because this one did
		earlier.across = new(*s.across)
	}
	return earlier.Each(take)
}
