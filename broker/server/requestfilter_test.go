package server

import (
	"slices"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestBrokersFilterRequestsAndGrants(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) {
		fire := doc.Roles["db-admin"]
		fire.Emergency = true
		fire.PlainKey = true
		fire.Eligible = []policy.Name{"bob"}
		doc.Roles["fire"] = fire
	}, nil)
	s.grant("bob", "fire", "db1", brokertest.Key(t))
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.mustSubmit(s.deployment.SignRequest("alice", "db-admin", "db1", 600, brokertest.Key(t), nil))
	count := func(views []api.RequestView, err error) int {
		s.must(err)
		return len(views)
	}
	type counts struct{ all, own, ownPending, ownGrants, unreviewed int }
	for person, want := range map[statement.Person]counts{
		"alice":   {all: 2, own: 2, ownPending: 1, ownGrants: 1},
		"bob":     {all: 3, own: 1, ownGrants: 1},
		"carol":   {all: 3, unreviewed: 1},
		"mallory": {},
	} {
		c := s.clientOf(person)
		ctx := t.Context()
		grants, err := c.OwnGrants(ctx)
		s.must(err)
		got := counts{count(c.AllRequests(ctx)), count(c.AllOwnRequests(ctx)), count(c.OwnRequests(ctx)), len(grants),
			count(c.UnreviewedRequests(ctx))}
		if got != want {
			t.Errorf("%s gets %+v, want %+v", person, got, want)
		}
	}
}

func TestActivityEndpointCanOmitReportsThatAGrantEnded(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.submitRuns("db1", grant, 0, 2, "")
	s.mustSubmit(s.endOf("dave", grant, statement.Revoke))
	s.submitReport("db1", statement.Report{What: statement.GrantEnded, Grant: string(grant)})
	all, err := s.clientOf("alice").Activity(t.Context(), grant, 0)
	s.must(err)
	some, err := s.clientOf("alice").ActivityWithoutEnds(t.Context(), grant, 0)
	s.must(err)
	if len(all.Reports) != 2 || len(some.Reports) != 1 || reportsEnd(some.Reports[0]) {
		t.Errorf("%d reports with the end, and %d without", len(all.Reports), len(some.Reports))
	}
}

func TestHistoryOfGrantSelectingHostsByLabelCanOmitTheirEndReports(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.ByLabel = true
		doc.Roles["db-admin"] = role
	}, nil)
	ask := s.deployment.SignRequest("alice", "db-admin", "", 3600, brokertest.Key(t), func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "db"}
	})
	s.mustSubmit(ask)
	grant := *s.mustSubmit(s.deployment.Approve("bob", ask, nil)).Grant
	s.submitRuns("db1", grant, 0, 2, "")
	s.mustSubmit(s.endOf("dave", grant, statement.Revoke))
	s.submitReport("db1", statement.Report{What: statement.GrantEnded, Grant: string(grant)})
	h := s.server.history
	id := grant.Stem().Request()
	s.must(h.CatchUp(t.Context()))
	if all, some := h.ReportsOf(id, 0, 10, false), h.ReportsOf(id, 0, 10, true); len(all) != 2 || !slices.Equal(some, all[:1]) {
		t.Errorf("reads events %v with the end, and %v without", all, some)
	}
}
