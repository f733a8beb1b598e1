package server

import (
	"net/http"

	"pim-ssh/broker/rules/fsm"
)

// pastRequests answers GET /v1/past-requests.
func (s *Server) pastRequests(_ http.ResponseWriter, r *http.Request) (any, error) {
	var caller fsm.Signer
	if err := s.openHistory(r, func(a personRead) error { caller = a.signer; return nil }); err != nil {
		return nil, err
	}
	return s.history.PastRequests(caller, s.now())
}
