package server

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"net/http"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

const (
	historyReadTime = time.Second // how long a request waits for the history to catch up with the log
	historyPage     = 1024
	indexesPerPage  = 8 * historyPage
)

func (s *Server) updateHistory(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, historyReadTime)
	defer cancel()
	return s.history.CatchUp(ctx)
}

// addHistory adds details from the audit log to the API's description of a request. It adds whether the user has never
// had this role before, and whether the hour is unusual. It also adds the results of the checks that the broker made
// when the request was filed.
func (s *Server) addHistory(view *api.RequestView, r fsm.Request) {
	known, _ := s.history.Request(r.ID)
	view.First = known.First
	view.Unusual = known.UnusualHour && known.Ended == 0

	leaves, _, err := s.cluster.Events(r.Index, 1)
	if err != nil || len(leaves) == 0 || !bytes.Contains(leaves[0], []byte(`"judged":`)) {
		return
	}
	var filed struct {
		Judged broker.ProposerChecks `json:"judged"`
	}
	if err := json.Unmarshal(leaves[0], &filed); err != nil {
		return
	}

	view.Judged = filed.Judged
	if view.Judged.Code != nil {
		view.Judged.Code.Seed = statement.Hash{} // not for display
	}
}

// openHistory authenticates the caller, runs the given authorisation check, and then brings the history up to date.
func (s *Server) openHistory(r *http.Request, check func(personRead) error) error {
	if err := s.readAsCaller(r, check); err != nil {
		return err
	}
	return s.updateHistory(r.Context())
}

func operatorOrAuditor(a personRead) error {
	return a.requireAdmin(broker.Refuse(broker.Denied, "alerts-not-allowed", a.person))
}

// requireAdmin returns nil if the caller is an auditor or operator now. If they could become one by requesting a role,
// the error says so. Anyone else gets the error passed as "otherwise".
func (a personRead) requireAdmin(otherwise error) error {
	return broker.RequireAdmin(a.doc, a.person, otherwise, statement.Auditor, statement.Operator)
}

func (s *Server) alerts(_ http.ResponseWriter, r *http.Request) (any, error) {
	var after statement.AlertID
	query := r.URL.Query()
	if query.Has("after") {
		if err := after.UnmarshalText([]byte(query.Get("after"))); err != nil {
			return nil, broker.Refusef(broker.Invalid, "", "after: %w", err)
		}
	}
	if err := s.openHistory(r, operatorOrAuditor); err != nil {
		return nil, err
	}

	var page auditquery.AlertPage
	s.history.WithDetector(func(d *alert.Detector) {
		for _, a := range d.After(after) {
			page.More = len(page.Alerts) == historyPage
			if page.More {
				return
			}
			if a.IsOpen() || query.Get("all") == "true" {
				a.Drill = a.IsDrill()
				page.Alerts = append(page.Alerts, a.Listed())
			}
		}
	})
	return page, nil
}

func (s *Server) eligibility(_ http.ResponseWriter, r *http.Request) (any, error) {
	role := statement.RoleName(r.PathValue("role"))
	if err := s.openHistory(r, func(a personRead) error {
		if a.seesAllHosts() || a.doc.ReviewsEligibility(a.person, role) {
			return nil
		}
		return a.requireAdmin(broker.Refuse(broker.Denied, "attestation-not-reviewer", a.person, role))
	}); err != nil {
		return nil, err
	}

	answer := auditquery.EligibilityList{Answers: map[uint64]statement.Proof{}}
	s.history.WithDetector(func(d *alert.Detector) {
		answer.People = d.Eligibilities(role, s.now())
		answer.SSOUsers = d.SSOUsers(role, s.now())
	})

	for _, e := range slices.Concat(answer.People, answer.SSOUsers) {
		if _, read := answer.Answers[e.Answer]; read || e.By == "" {
			continue
		}
		ev, err := s.history.Event(e.Answer)
		if err != nil {
			return nil, err
		}
		answer.Answers[e.Answer], _ = event.ProofOf(ev)
	}
	return answer, nil
}

func (s *Server) leadersDeliveries(w http.ResponseWriter, r *http.Request) (any, error) {
	if passed, err := s.forward(w, r, nil); passed || err != nil {
		return nil, err
	}
	return s.read(func(a personRead) (any, error) { return s.deliveries(), operatorOrAuditor(a) })(w, r)
}

func (s *Server) peerDeliveries(_ http.ResponseWriter, r *http.Request) (any, error) {
	return s.deliveries(), s.checkPeer(r)
}
