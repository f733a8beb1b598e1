package server

import (
	"net/http"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Limits of one page of activity.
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

// Special values of the "after" paging parameter, for clients older than rules version 7. They let later pages know
// that an earlier page omitted activity.
const (
	afterOmission = 1 << 52   // a flag bit in "after": an earlier page left out reports that the client cannot read
	afterLastPage = 1<<53 - 1 // the extra, final page that only tells the client that reports were left out
)

// activityForOlderClient returns a page of a grant's activity without the reports that an older client cannot decode.
// No such client can decode the fields that rules version 7 added. Clients before version 6 also cannot decode chunk
// hashes, batches and totals.
//
// The user must be warned if activity was left out, or if it is archived and the client cannot say so. To deliver that
// warning, the last page links to one more page. The broker refuses that page, and the client prints the refusal as a
// warning.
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

// seesOnlyEnds reports whether the caller may verify a revocation, but must not learn what the user did. That applies
// to the mobile approval server, and to a user who is eligible for an operator role but has no active grant of it.
func (a personRead) seesOnlyEnds(id broker.GrantID) bool {
	r, held := a.state.Request(id.Stem().Request())
	return a.byPasskey || (held && !fsm.MaySeeActivity(a.doc, r.Asker(), r.Body.Role, a.signer))
}

// checkSeesActivity refuses a caller who may not see the grant. A reviewer may see it while the review is open, even
// after the grant has left the state.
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
			size = size + len(e.Proof.Payload)
		}
	}
	return page, nil
}
