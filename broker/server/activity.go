package server

import (
	"net/http"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Limits of one page of activity.
const (
	reportsPerPage     = 1000
	reportBytesPerPage = 1 << 20 // of payloads, and one more
)

// activity answers GET /v1/activity/{id}. The state has no reports of sessions, so it reads them from the record.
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
	if rules := knownRules(r); rules < 7 {
		return s.activityForOlderClient(rules, id, after, first, known.Index < first)
	}
	page, err := s.readActivity(id, max(after+1, first)-1, r.URL.Query().Get("ends") == "false")
	page.Archived = known.Index < first
	return page, err
}

func reportsEnd(p statement.Proof) bool {
	return summary.Body[statement.Report](p).What == statement.GrantEnded
}

// What "after" tells a broker of the earlier pages of a caller who knows only rules before 7.
const (
	afterOmission = 1 << 52   // added to the index: they left out activity
	afterLastPage = 1<<53 - 1 // and there are no more
)

// activityForOlderClient leaves out what a caller who knows only these rules could not read: reports with the fields of
// rules 7, and before rules 6 also anchors, batches and sums. If activity is missing for that reason, or is archived and
// the caller cannot be told so, one more page follows the last, and is refused: such a client then shows what it has, and
// warns with the refusal's sentence.
func (s *Server) activityForOlderClient(rules int, id broker.GrantID, after, first uint64, isArchived bool) (api.Activity, error) {
	if after == afterLastPage {
		return api.Activity{}, broker.Refusef(broker.Invalid, "",
			"some of the activity is stored in a newer format or in the archive, which this version cannot read; update pim-ssh")
	}
	page, err := s.readActivity(id, max(after&^afterOmission+1, first)-1, false)
	page.Archived = isArchived
	isPartial := (isArchived && rules < 6) || after&afterOmission != 0
	page.Reports = slices.DeleteFunc(page.Reports, func(p statement.Proof) bool {
		r := summary.Body[statement.Report](p)
		isUnreadable := r.HasFields() || (rules < 6 &&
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

// seesOnlyEnds reports whether the caller may verify a revocation, but must not learn what the user did. That applies to
// the mobile approval server, and to an operator by role outside a window.
func (a personRead) seesOnlyEnds(id broker.GrantID) bool {
	r, held := a.state.Request(id.Stem().Request())
	return a.byPasskey || (held && !fsm.MaySeeActivity(a.doc, r.Asker(), r.Body.Role, a.signer))
}

// checkSeesActivity refuses a grant that the person may not see. An open review outlasts its grant.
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
