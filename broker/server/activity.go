package server

import (
	"net/http"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/feature"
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
	if rules := knownRules(r); rules < feature.ReportFields {
		return s.activityForOlderClient(rules, id, after, first, known.Index < first)
	}
	page, err := s.readActivity(id, max(after+1, first)-1, r.URL.Query().Get("ends") == "false")
	page.Archived = known.Index < first
	return page, err
}

func reportsEnd(p statement.Proof) bool {
	return summary.Body[statement.Report](p).What == statement.GrantEnded
}

// Clients older than rules version 7 cannot read some reports, so the broker leaves those out. It remembers that it did
// so with these special values of the "after" paging parameter, which the client sends back to get the next page.
const (
	afterOmission = 1 << 52   // this bit is set in "after" once any page has left out reports
	afterLastPage = 1<<53 - 1 // asks for an extra last page, which only warns that reports were left out
)

// activityForOlderClient returns a page of a grant's activity for a client older than rules version 7. It leaves out
// the reports that the client cannot decode, which are those with fields that version 7 added. For clients older than
// version 6, it also leaves out recording hashes, batches of reports and session totals.
//
// The user must be warned if activity was left out, or was archived and the client is too old to say so. To deliver the
// warning, the broker pretends that there is one more page, and then refuses to serve that page. The client prints the
// refusal as a warning.
func (s *Server) activityForOlderClient(rules int, id broker.GrantID, after, first uint64, isArchived bool) (api.Activity, error) {
	if after == afterLastPage {
		return api.Activity{}, broker.Refusef(broker.Invalid, "",
			"some of the activity is stored in a newer format or in the archive, which this version cannot read; update pim-ssh")
	}

	page, err := s.readActivity(id, max(after&^afterOmission+1, first)-1, false)
	page.Archived = isArchived
	isPartial := (isArchived && rules < feature.ArchivedActivity) || after&afterOmission != 0
	page.Reports = slices.DeleteFunc(page.Reports, func(p statement.Proof) bool {
		r := summary.Body[statement.Report](p)
		isUnreadable := r.HasFields() || (rules < feature.ReportBatches &&
			(r.What == statement.ReportsSummed || r.What == statement.ReportsBatched || r.What == statement.SessionRecorded))
		isActivity := r.What != statement.GrantEnded && r.What != statement.SessionRecorded &&
			(r.What != statement.ReportsBatched || r.MayBeSummed())
		isPartial = isPartial || (isUnreadable && isActivity)
		return isUnreadable
	})

	switch {
	case isPartial && page.After == 0:
		page.After = afterLastPage
	case isPartial:
		page.After |= afterOmission
	}
	return page, err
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
