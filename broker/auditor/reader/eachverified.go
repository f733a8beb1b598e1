package reader

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/eventcheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
)

// EachVerified is like Each, but also verifies every host report and every message that a user signed. The verdict
// names the first event that fails.
//
// Use EachVerified when counting all events of a period, because the Answer method verifies only the events that belong
// to grants in the period. Unlike Answer, EachVerified does not detect missing events.
func (s *Selection) EachVerified(ctx context.Context, take func(event.Event, summary.Event) error) (verdict.Verdict, error) {
	hosts, err := s.readEnrolments(ctx)
	if errors.Is(err, ErrNeedsArchive) {
		s.logs.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
		return s.logs.Verdict(), s.Each(take)
	} else if err != nil {
		return verdict.Verdict{}, err
	}

	found := verdict.Of()
	checker := eventcheck.New(hosts.Trust())
	var previous event.Event
	isNeeded := func(e event.Event) bool { return s.Overlaps(e.Head().At, e.Head().At) && !event.HasPolicy(e) }
	list := s.prepareAnswer()
	err = s.each(isNeeded, list, func(e event.Event, row summary.Event) error {
		if e == previous || found.State != verdict.Verified { // check each event only once, even if it is a batch with many rows
			return take(e, row)
		}

		previous = e
		if wrong := checkEvent(checker, hosts, e, row); wrong != nil {
			found = failure("", fmt.Errorf("event %d failed verification: %w", row.Index, wrong))
		}
		return take(e, row)
	})
	if list != nil && err == nil {
		list.running.pauseAt(list.next)
		s.prepared = list
	}
	return found, err
}

// checkEvent verifies the next event against the message that a user or host signed.
func checkEvent(checker *eventcheck.Checker, hosts *accesscheck.Log, e event.Event, row summary.Event) error {
	holder := fsm.Signer{Person: row.Person, SignIn: row.Asker()}
	wrong := checker.Check(e, eventcheck.Subject{Holder: holder, Role: row.Role, Custodians: row.Custodians})
	if reported, is := e.(*event.HostReported); is && wrong == nil {
		_, wrong = hosts.VerifyReport(reported.Proof)
	}
	return wrong
}

// isGenuine is checkEvent for a single event.
func isGenuine(hosts *accesscheck.Log, e event.Event, row summary.Event) bool {
	return checkEvent(eventcheck.New(hosts.Trust()), hosts, e, row) == nil
}

// readEnrolments loads every host's enrolment, and with it the host's key. The accesscheck.Log that it returns contains no
// reports, and serves to check the signatures on hosts' reports.
func (s *Selection) readEnrolments(ctx context.Context) (*accesscheck.Log, error) {
	x, err := s.newGatherer(ctx)
	if err == nil {
		err = x.members.readAll()
	}
	if err != nil {
		return nil, err
	}
	in := x.shared
	for _, host := range lists.SortedKeys(x.members.events) {
		in.Events = append(in.Events, x.members.events[host]...)
	}
	s.enrolments = accesscheck.NewLog(in)
	return s.enrolments, nil
}
