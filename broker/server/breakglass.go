package server

import (
	"net/http"
	"slices"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
)

// breakglassPerPage is the maximum number of break-glass sessions in one response. Each session includes two host
// reports, and each report can be as large as statement.MaxPayload.
const breakglassPerPage = 50

// breakglassSessions answers GET /v1/entries, which lists break-glass and console sessions. The state says only where
// the hosts' reports about them are in the audit log. The reports themselves are read after the state's lock is
// released.
func (s *Server) breakglassSessions(_ http.ResponseWriter, r *http.Request) (any, error) {
	var open []fsm.BreakglassSession
	if err := s.readAsCaller(r, func(a personRead) error {
		if !a.seesAllHosts() {
			return a.refuseAllHosts()
		}
		after := uint64(0)
		if typed := a.request.URL.Query().Get("after"); typed != "" {
			var err error
			if after, err = strconv.ParseUint(typed, 10, 64); err != nil {
				return broker.Refusef(broker.Invalid, "", "invalid after=%.20q: expected an event index", typed)
			}
		}
		open = slices.DeleteFunc(a.state.BreakglassSessions(), func(e fsm.BreakglassSession) bool { return e.Index <= after })
		return nil
	}); err != nil {
		return nil, err
	}

	answer := api.BreakglassSessions{More: len(open) > breakglassPerPage}
	// The history says which sessions were only drills. If it cannot be updated, answer anyway; the newest sessions are
	// then not marked as drills.
	if err := s.updateHistory(r.Context()); err == nil {
		s.history.WithDetector(func(d *alert.Detector) { answer.Drills = new(d.DrillStatus(s.now())) })
	}

	for _, e := range open[:min(len(open), breakglassPerPage)] {
		view := api.EntryView{Index: e.Index, Host: e.Host, At: e.At, More: e.More}
		s.history.WithDetector(func(d *alert.Detector) { view.Drill = d.DrillOf(summary.BreakglassID(e.Session, e.Host), e.Index) })
		report, err := s.report(e.Index)
		if err != nil {
			return nil, err
		}
		view.Report = *report
		if e.Left > e.Index {
			if view.Left, err = s.reportUnlessArchived(e.Left); err != nil {
				return nil, err
			}
			view.LeftArchived = view.Left == nil
		}
		answer.Entries = append(answer.Entries, view)
	}
	return answer, nil
}
