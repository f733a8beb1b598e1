package summary

import (
	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// Subject says who and what an event is about. Any field may be empty.
type Subject struct {
	By     statement.Person   // the user who acted; for GrantOpened, the holder
	ByHost statement.HostName // the host that acted
	Person statement.Person   // the user whom it is about
	Host   statement.HostName // the host that it is about
	Stem   broker.Stem        // of the request or grant
	Entry  string             // the id of the break-glass or console session
}

// Actor returns the name of the user or host that acted.
func (s Subject) Actor() string { return string(s.By) + string(s.ByHost) }

// SubjectOf says who and what an event is about. It is cheap, because it never decodes the event's signed message. Of
// adds what only that message says, such as the hosts of a request and the grant that a report names.
//
// The archive's index is derived from the result, so it must never change for a released kind of event.
func SubjectOf(ev event.Event) Subject {
	switch e := ev.(type) {
	case *event.RequestFiled:
		return Subject{By: e.Person, Person: e.Person, Stem: e.Request.Stem()}
	case *event.DecisionFiled:
		return Subject{By: e.Person, Stem: e.Request.Stem()}
	case *event.RequestApproved:
		return Subject{Stem: e.Request.Stem()}
	case *event.RequestDenied:
		return Subject{By: e.Person, Stem: e.Request.Stem()}
	case *event.RequestWithdrawn:
		return Subject{By: e.Person, Stem: e.Request.Stem()}
	case *event.RequestExpired:
		return Subject{Stem: e.Request.Stem()}

	case *event.GrantOpened:
		return Subject{By: e.Grant.Person, Person: e.Grant.Person, Stem: e.Grant.Stem}
	case *event.GrantStarted:
		return Subject{Stem: e.Grant.Stem()}
	case *event.CertificateIssued:
		return Subject{Stem: e.Grant.Stem()}
	case *event.GrantAlerted:
		return Subject{Stem: e.Grant.Stem()}
	case *event.GrantLapsed:
		return Subject{Stem: e.Grant.Stem()}
	case *event.GrantReturned:
		return Subject{By: e.Person, Stem: e.Grant.Stem()}
	case *event.GrantRevoked:
		return Subject{By: e.Person, Stem: e.Grant.Stem()}
	case *event.GrantReviewed:
		return Subject{By: e.Person, Stem: e.Grant.Stem()}

	case *event.HostEnrolled:
		return Subject{ByHost: e.Host, Host: e.Host}
	case *event.HostRenewed:
		return Subject{ByHost: e.Host, Host: e.Host}
	case *event.HostReported:
		return Subject{ByHost: e.Host, Host: e.Host}
	case *event.HostDropped:
		return Subject{Host: e.Host}
	case *event.HostRemoved:
		return Subject{By: e.Person, Host: e.Host}
	case *event.EntryReviewed:
		return Subject{By: e.Person, Host: e.Host, Entry: EntryID(e.Session, e.Host)}

	case *event.RenewalAsked:
		return Subject{By: e.Person, Person: e.Person}
	case *event.FactorEnrolled:
		return Subject{By: e.Person, Person: e.Person}
	case *event.FactorReset:
		return Subject{By: e.Person, Person: e.Of}
	case *event.KeysBlocked:
		return Subject{By: e.Person, Person: e.Of}
	case *event.KeysUnblocked:
		return Subject{By: e.Person, Person: e.Of}
	case *event.SubjectBlocked:
		return Subject{By: e.Person, Person: e.Of}
	case *event.SubjectUnblocked:
		return Subject{By: e.Person, Person: e.Of}

	case *event.StatementRefused:
		return Subject{By: e.Person, ByHost: e.Host, Person: e.Person, Host: e.Host}
	case *event.BudgetSpent:
		return Subject{By: e.Person, ByHost: e.Host, Person: e.Person, Host: e.Host}
	case *event.RefusalsSummed:
		return Subject{By: e.Person, ByHost: e.Host, Person: e.Person, Host: e.Host}

	case *event.RevisionProposed:
		return Subject{By: e.Person}
	case *event.RevisionDeclined:
		return Subject{By: e.Person}
	case *event.BrokerAdded:
		return Subject{By: e.Person}
	case *event.BrokerRemoved:
		return Subject{By: e.Person}
	case *event.RulesRaised:
		return Subject{By: e.Person}
	case *event.EpochBegun:
		return Subject{By: e.Person}
	case *event.RecordArchived:
		return Subject{By: e.Person}
	case *event.AlertsAcknowledged:
		return Subject{By: e.Person}
	case *event.EligibilityReviewed:
		return Subject{By: e.Person}
	case *event.DrillAnnounced:
		return Subject{By: e.Person}
	case *event.NotifyTested:
		return Subject{By: e.Person}
	}
	return Subject{} // the event is about the deployment as a whole
}
