package server

import (
	"net/http"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Limits on the host reports in one response to GET /v1/activity/{id}.
const (
	reportsPerPage     = 1000
	reportBytesPerPage = 1 << 20 // total payload size; a page may exceed it by one report
)

// activity answers GET /v1/activity/{id}. Session reports are not kept in the state, so it reads them from the audit
// log.
func (s *Server) activity(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := broker.GrantID(r.PathValue("id"))
	after, _, err := number(r, "after")
	if err != nil {
		return nil, err
	}

	var onlyEnds bool
	if err := s.openHistory(r, func(a personRead) error { onlyEnds = a.seesOnlyEnds(id); return a.checkSeesActivity(id) }); err != nil {
		return nil, err
	}

	first := s.cluster.First()
	if onlyEnds {
		page, err := s.readActivity(id, max(after+1, first)-1, false)
		page.Reports = slices.DeleteFunc(page.Reports, func(p statement.Proof) bool { return !reportsEnd(p) })
		return page, err
	}

	known, _ := s.history.Request(id.Stem().Request())
	page, err := s.readActivity(id, max(after+1, first)-1, r.URL.Query().Get("ends") == "false")
	page.Archived = known.Index < first
	return page, err
}

func reportsEnd(p statement.Proof) bool {
	return summary.Body[statement.Report](p).What == statement.GrantEnded
}

// seesOnlyEnds reports whether the caller may see only the hosts' reports that a grant has ended. That is enough to
// verify a revocation, without revealing what the user did. It applies to the mobile approval server, and to users who
// may request an operator role but do not hold it now.
func (a personRead) seesOnlyEnds(id broker.GrantID) bool {
	r, held := a.state.Request(id.Stem().Request())
	return a.byPasskey || (held && !fsm.MaySeeActivity(a.doc, r.Requester(), r.Body.Role, a.signer))
}

// checkSeesActivity returns an error unless the caller may see a grant's activity. A reviewer may see it for as long as
// the review is open, even if the grant ended so long ago that the state no longer holds it.
func (a personRead) checkSeesActivity(id broker.GrantID) error {
	if r, held := a.state.Request(id.Stem().Request()); (held && a.concerns(r)) || (!a.byPasskey && a.state.MayReview(a.doc, id, a.signer)) {
		return nil
	}
	return broker.Refusef(broker.Missing, "pim-ssh status", "no such grant: %.30s", id)
}

func (s *Server) readActivity(id broker.GrantID, after uint64, skipEnds bool) (api.Activity, error) {
	var page api.Activity
	size := 0
	for read, index := range s.history.ReportsOf(id.Stem().Request(), after, reportsPerPage+1, skipEnds) {
		if read == reportsPerPage || size >= reportBytesPerPage {
			page.After = after
			break
		}
		e, err := s.history.Event(index)
		if err != nil {
			return page, err
		}
		after = index
		if e, is := e.(*event.HostReported); is && s.history.CountsFor(e, id.Stem().Request()) && (!skipEnds || !reportsEnd(e.Proof)) {
			page.Reports = append(page.Reports, e.Proof)
			size += len(e.Proof.Payload)
		}
	}
	return page, nil
}
