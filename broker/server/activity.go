package server

import (
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Limits of one page of activity.
const (
	reportsPerPage     = 100
	reportBytesPerPage = 1 << 20 // of payloads, and one more
)

// activity answers GET /v1/activity/{id}. The state has no reports of sessions, so it reads them from the record.
func (s *Server) activity(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := broker.GrantID(r.PathValue("id"))
	after, _, err := number(r, "after")
	if err != nil {
		return nil, err
	}
	if err := s.openHistory(r, func(a personRead) error { return a.checkSeesActivity(id) }); err != nil {
		return nil, err
	}
	first := s.cluster.First()
	page, err := s.readActivity(id, max(after+1, first)-1, knownRules(r))
	known, _ := s.history.Request(id.Stem().Request())
	page.Archived = known.Index < first
	return page, err
}

// checkSeesActivity refuses a grant that the person may not see. An open review outlasts its grant.
func (a personRead) checkSeesActivity(id broker.GrantID) error {
	if r, held := a.state.Request(id.Stem().Request()); held && a.concerns(r) || a.state.MayReview(id, a.signer) {
		return nil
	}
	return broker.Refusef(broker.Missing, "pim-ssh status", "there is no grant %.30s", id)
}

// readActivity leaves out anchors, batches and sums for a caller who knows only rules before 6, and could not read them.
func (s *Server) readActivity(id broker.GrantID, after uint64, rules int) (api.Activity, error) {
	var page api.Activity
	size := 0
	for read, index := range s.history.ReportsOf(id.Stem().Request(), after, reportsPerPage+1) {
		if read == reportsPerPage || size >= reportBytesPerPage {
			page.After = after
			break
		}
		e, err := s.history.Event(index)
		if err != nil {
			return page, err
		}
		after = index
		if e, is := e.(*event.HostReported); is && s.history.CountsFor(e, id.Stem().Request()) {
			if size += len(e.Proof.Payload); rules >= 6 || isBeforeRules6(summary.Body[statement.Report](e.Proof).What) {
				page.Reports = append(page.Reports, e.Proof)
			}
		}
	}
	return page, nil
}

func isBeforeRules6(what statement.ReportWhat) bool {
	return what != statement.SessionRecorded && what != statement.ReportsBatched && what != statement.ReportsSummed
}
