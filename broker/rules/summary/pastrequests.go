package summary

import (
	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// PastRequests lists a user's own recent requests. They are read from the audit log, because brokers remove a request
// from their state an hour after it has ended.
type PastRequests struct {
	Requests []PastRequest `json:"requests"` // the newest first
	More     bool          `json:"more"`     // true if requests within EarlierPeriod may be missing from the list
}

// PastRequest is one request and its outcome. Only the signed messages in Dossier can be verified.
type PastRequest struct {
	Dossier broker.Dossier      `json:"dossier"`
	State   broker.RequestState `json:"state"`
	// From is when the grant began. Clients cannot work this out from the signed approvals, because they do not know
	// which of those the brokers counted.
	From     statement.Time   `json:"from,omitzero"`
	EndedBy  statement.Person `json:"ended_by,omitzero"`
	EndedWhy string           `json:"ended_why,omitzero"` // why the grant was revoked
}

// Add updates r with the request's next event.
func (r *PastRequest) Add(ev event.Event) {
	end := func(how broker.EndedHow, by statement.Person) {
		r.Dossier.Ended = &broker.Ended{How: how, At: ev.Head().At}
		r.EndedBy = by
	}
	switch e := ev.(type) {
	case *event.RequestFiled:
		r.Dossier.Request = e.Proof
	case *event.DecisionFiled:
		r.Dossier.Decisions = append(r.Dossier.Decisions, e.Proof)
	case *event.GrantOpened:
		r.State = broker.StateApproved
		r.From = e.Grant.From
	case *event.RequestDenied:
		r.State = broker.StateDenied
	case *event.RequestExpired:
		r.State = broker.StateExpired
		if !e.Why.IsZero() {
			end(broker.EndedByRevoke, "")
		}
	case *event.RequestWithdrawn:
		r.State = broker.StateWithdrawn
		end(broker.EndedByWithdraw, e.Person)
	case *event.GrantReturned:
		end(broker.EndedByReturn, e.Person)
	case *event.GrantRevoked:
		end(broker.EndedByRevoke, e.Person)
		r.EndedWhy = Of(e).Why
	}
}
