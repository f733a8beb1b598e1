package edge

import (
	"bytes"
	"net/http"
	"sort"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// Limits of one page of activity.
const (
	eventsPerPage  = 8 * historyBatch
	reportsPerPage = 100
)

// activity answers GET /v1/activity/{id}. The state has no reports of sessions, so it reads the record from the grant's
// beginning on.
func (s *Server) activity(w http.ResponseWriter, r *http.Request) (any, error) {
	id := broker.GrantID(r.PathValue("id"))
	after, _, err := number(r, "after")
	if err != nil {
		return nil, err
	}
	var since statement.Time
	var events uint64
	if _, err := s.read(func(a personRead) (any, error) {
		events = a.state.Index()
		since, err = a.beginningOf(id)
		return nil, err
	})(w, r); err != nil {
		return nil, err
	}
	if after == 0 {
		after = s.firstEventAt(since, events)
	}
	return s.readActivity(id, after, events)
}

// beginningOf returns when a grant that the person may see was asked for. An open review outlasts its grant.
func (a personRead) beginningOf(id broker.GrantID) (statement.Time, error) {
	if r, held := a.state.Request(id.Stem().Request()); held && fsm.MaySee(a.doc, r.Body, a.person) {
		return r.FiledAt, nil
	}
	for _, review := range a.state.Reviews() {
		if review.Grant == id && broker.MayReview(a.doc, review, a.person) {
			return review.At, nil
		}
	}
	return 0, broker.Refusef(broker.Missing, "pim-ssh status", "there is no grant %.30s", id)
}

// firstEventAt returns the index of the first event at or after a time.
func (s *Server) firstEventAt(at statement.Time, events uint64) uint64 {
	return uint64(sort.Search(int(events), func(i int) bool {
		var head broker.EventHead
		leaves, _, err := s.cluster.Events(uint64(i), 1)
		return err != nil || len(leaves) == 0 || json.Unmarshal(leaves[0], &head) != nil || head.At >= at
	}))
}

func (s *Server) readActivity(id broker.GrantID, after, events uint64) (api.Activity, error) {
	var page api.Activity
	member := []byte(`"grant":"` + id + `"`)
	for read := 0; after < events-1; {
		leaves, _, err := s.cluster.Events(after+1, historyBatch)
		if err != nil || len(leaves) == 0 {
			return page, err
		}
		for _, leaf := range leaves {
			if read == eventsPerPage || len(page.Reports) == reportsPerPage {
				page.After = after
				return page, nil
			}
			after, read = after+1, read+1
			var e broker.HostReported
			if broker.MayBeKind(leaf, "HostReported") && json.Unmarshal(leaf, &e) == nil &&
				bytes.Contains(e.Proof.Payload, member) {
				page.Reports = append(page.Reports, e.Proof)
			}
		}
	}
	return page, nil
}
