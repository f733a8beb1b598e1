package server

import (
	"bytes"
	"net/http"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Limits of one page of activity.
const (
	eventsPerPage  = 8 * historyPage
	reportsPerPage = 100
)

// activity answers GET /v1/activity/{id}. The state has no reports of sessions, so it reads the record from the grant's
// first event to its last.
func (s *Server) activity(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := broker.GrantID(r.PathValue("id"))
	after, _, err := number(r, "after")
	if err != nil {
		return nil, err
	}
	if err := s.openHistory(r, func(a personRead) error { return a.checkSeesActivity(id) }); err != nil {
		return nil, err
	}
	known, _ := s.history.Request(id.Stem().Request())
	return s.readActivity(id, max(after, known.Index), known.Last+1, knownRules(r))
}

// checkSeesActivity refuses a grant that the person may not see. An open review outlasts its grant.
func (a personRead) checkSeesActivity(id broker.GrantID) error {
	if r, held := a.state.Request(id.Stem().Request()); held && a.concerns(r) || a.state.MayReview(id, a.signer) {
		return nil
	}
	return broker.Refusef(broker.Missing, "pim-ssh status", "there is no grant %.30s", id)
}

func (s *Server) readActivity(id broker.GrantID, after, events uint64, rules int) (api.Activity, error) {
	var page api.Activity
	member := []byte(`"grant":"` + id + `"`)
	for read := 0; after < events-1; {
		leaves, _, err := s.cluster.Events(after+1, historyPage)
		if err != nil || len(leaves) == 0 {
			return page, err
		}
		for _, leaf := range leaves {
			if read == eventsPerPage || len(page.Reports) == reportsPerPage {
				page.After = after
				return page, nil
			}
			after, read = after+1, read+1
			var e event.HostReported
			if event.MayBeKind(leaf, "HostReported") && json.Unmarshal(leaf, &e) == nil &&
				bytes.Contains(e.Proof.Payload, member) && s.history.CountsFor(&e, id.Stem().Request()) &&
				(rules >= 6 || summary.Body[statement.Report](e.Proof).What != statement.SessionRecorded) {
				page.Reports = append(page.Reports, e.Proof)
			}
		}
	}
	return page, nil
}
