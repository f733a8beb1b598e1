package server

import (
	"net/http"

	"pim-ssh/broker"
)

// earlier answers GET /v1/earlier/{id} with the earlier grants of the user who made that request.
//
// An approver may see those grants only while the request is pending. That keeps approvers from browsing other users'
// histories at will, because only the user can create such a request.
func (s *Server) earlier(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := broker.RequestID(r.PathValue("id"))
	if err := s.openHistory(r, func(a personRead) error { return a.checkSeesEarlier(id) }); err != nil {
		return nil, err
	}
	return s.history.Earlier(id, s.now())
}

func (a personRead) checkSeesEarlier(id broker.RequestID) error {
	r, held := a.state.Request(id)
	if held && ((operatorOrAuditor(a) == nil && !a.byPasskey) ||
		(r.StateAt(a.now) == broker.StatePending && broker.MayDecide(a.doc, r.Body, a.person, a.now))) {
		return nil
	}
	return broker.Refusef(broker.Missing, "pim-ssh inbox", "request %.30s was not found among those that you can "+
		"approve or deny", id)
}
