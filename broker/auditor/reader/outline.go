package reader

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// beforeAnyEvent is a time earlier than every event. Use it as a query's end time, so that the query returns only the
// events that it asks for explicitly, such as enrolments or keys.
const beforeAnyEvent statement.Time = 1

// outline returns the events from an index on that matter to every period: enrolments, departures, policy revisions,
// identity providers' keys and restores. The lookup says which of them the caller needs. Without an index, the result
// has all of them, isWhole is true, and one scan of the log serves all later calls.
func (s *Selection) outline(l summary.Lookup, start uint64) (events []event.Event, isWhole bool, _ error) {
	l.Until = beforeAnyEvent
	p, err := s.planFor(l)
	if err != nil {
		return nil, false, err
	}
	isWhole = p.index == nil
	if isWhole && *s.scanned != nil {
		return lists.Drop(*s.scanned, func(e event.Event) bool { return e.Head().Index < start }), true, nil
	}

	p.start = start
	err = s.read(p, func(e event.Event) error {
		switch e.(type) {
		case *event.HostEnrolled, *event.HostRenewed, *event.HostRemoved, *event.HostDropped, *event.PolicyAdopted,
			*event.ProviderKeysChanged, *event.EpochBegun:
			events = append(events, e)
		}
		return nil
	})
	if isWhole && start == 0 && err == nil {
		*s.scanned = events
	}
	return events, isWhole, err
}

// only returns the events of one type.
func only[E event.Event](events []event.Event) (found []E) {
	for _, ev := range events {
		if e, is := ev.(E); is {
			found = append(found, e)
		}
	}
	return found
}
