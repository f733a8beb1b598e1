package server

import (
	"net/http"
	"slices"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
)

// pastRequests answers GET /v1/past-requests.
func (s *Server) pastRequests(_ http.ResponseWriter, r *http.Request) (any, error) {
	var caller fsm.Signer
	if err := s.openHistory(r, func(a personRead) error { caller = a.signer; return nil }); err != nil {
		return nil, err
	}
	answer, err := s.history.PastRequests(caller, s.now())
	answer.Requests = slices.DeleteFunc(answer.Requests, func(p summary.PastRequest) bool { return isProofTooNew(p.Dossier, r) })
	return answer, err
}
