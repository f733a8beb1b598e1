package summary

import (
	"cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Subject says who and what an event is about. Any field may be empty.
type Subject struct {
	By           statement.Person   // the user who acted; for GrantOpened, the holder
	ByHost       statement.HostName // the host that acted
	Person       statement.Person   // the user whom the event is about
	Host         statement.HostName // the host that the event is about
	Stem         broker.Stem        // the ID of the request or grant, without its prefix
	BreakglassID string             // the id of the break-glass or console session
}

// Actor returns the name of the user or host that acted.
func (s Subject) Actor() string { return string(s.By) + string(s.ByHost) }

// SubjectOf says who and what an event is about. It is cheap, because it never decodes the event's signed message. Use
// summary.Of for details from that message, such as a request's hosts or a report's grant.
//
// The archive's index is derived from the result, so it must never change for a released kind of event.
func SubjectOf(ev event.Event) Subject {
	request := event.Field[broker.RequestID](ev, "Request")
	grant := event.Field[broker.GrantID](ev, "Grant")
	s := Subject{
		By:     event.Field[statement.Person](ev, "Person"),
		Person: event.Field[statement.Person](ev, "Of"),
		Host:   event.Field[statement.HostName](ev, "Host"),
		Stem:   cmp.Or(request.Stem(), grant.Stem()),
	}
	switch e := ev.(type) {
	case *event.RequestFiled, *event.RenewalAsked, *event.FactorEnrolled, *event.HostEnrolled, *event.HostRenewed,
		*event.HostReported, *event.StatementRefused, *event.BudgetSpent, *event.RefusalsSummed:
		// In these events, the actor and the subject are the same user or host.
		s.Person = s.By
		s.ByHost = s.Host
	case *event.GrantOpened:
		return Subject{By: e.Grant.Person, Person: e.Grant.Person, Stem: e.Grant.Stem}
	case *event.EntryReviewed:
		s.BreakglassID = BreakglassID(e.Session, e.Host)
	}
	return s
}
