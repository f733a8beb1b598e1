package server

import (
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// openWindow opens a grant of one of the roles in brokertest.WithAdminRoles for a user.
func (s *testBroker) openWindow(person statement.Person, admin statement.Admin, length statement.Seconds) broker.GrantID {
	s.t.Helper()
	ask := s.deployment.SignRequest(person, statement.RoleName(admin), "", length, brokertest.Key(s.t), brokertest.ForAdmin)
	s.mustSubmit(ask)
	return *s.mustSubmit(s.deployment.Approve("bob", ask, nil)).Grant
}

func (s *testBroker) useAdminRoles() {
	s.revise(func(doc *policy.Document) {
		*doc = doc.Sorted()
		brokertest.WithAdminRoles(doc)
	})
}

// mallory is listed in the policy and has no rights at all.
func TestAuditorWithoutActiveGrantReadsNoMoreThanOrdinaryUser(t *testing.T) {
	m := newAccessTable(t)
	frank := m.person("frank", "auditor")
	mallory := m.person("mallory", "mallory")
	frank.peers = m.broker.peersWithKey(nil)
	mallory.peers = m.broker.peersWithKey(nil)
	permanent := map[string]string{}
	for _, route := range api.Routes() {
		permanent[route.Pattern] = m.call(route, frank)
	}
	m.broker.useAdminRoles()
	// Their answers have his own name, requests or events.
	own := map[string]bool{"GET /v1/whoami": true, "GET /v1/requests": true, "GET /v1/past-requests": true, "GET /v1/watch": true}
	wantNothing := func(when string) {
		for _, route := range api.Routes() {
			if got, want := m.call(route, frank), m.call(route, mallory); got != want && !own[route.Pattern] {
				t.Errorf("%s, %s: %s, but mallory gets %s", when, route.Path(), got, want)
			}
		}
		if all, err := frank.client.AllRequests(t.Context()); err != nil || len(all) > 1 {
			t.Errorf("%s: he sees %d requests: %v", when, len(all), err)
		}
		if past, err := auditquery.PastRequests(t.Context(), frank.client); err != nil || len(past.Requests) > 1 {
			t.Errorf("%s: he sees %d past requests: %v", when, len(past.Requests), err)
		}
	}
	wantNothing("before the window")
	window := m.broker.openWindow("frank", statement.Auditor, 3600)
	for _, route := range api.Routes() {
		got, _, _ := strings.Cut(m.call(route, frank), ":")
		if want, _, _ := strings.Cut(permanent[route.Pattern], ":"); got != want {
			t.Errorf("in the window, %s: %s, but a permanent auditor gets %s", route.Path(), got, want)
		}
	}
	m.broker.mustSubmit(m.broker.endOf("erin", window, statement.Revoke))
	wantNothing("after the window")
}

func TestEventStreamHidesOtherUsersEventsOnceAuditorsGrantExpires(t *testing.T) {
	var ahead atomic.Int64
	s := newTestBroker(t, nil, func(s *Server, _ *Listener) {
		s.now = func() statement.Time { return brokertest.Now() + statement.Time(ahead.Load()) }
	})
	s.useAdminRoles()
	s.openWindow("frank", statement.Auditor, 30)
	last := s.events() - 1
	stream, err := s.clientOf("frank").Watch(t.Context(), &last)
	s.must(err)
	defer stream.Close()
	askAs := func(person statement.Person, role statement.RoleName, edit func(*statement.Request)) uint64 {
		return s.mustSubmit(s.deployment.SignRequest(person, role, "db1", 60, brokertest.Key(t), edit)).Index
	}
	if index := askAs("alice", "db-admin", nil); *s.frames(stream, 1)[0].Index != index {
		t.Fatal("in the window he does not see alice's request")
	}
	ahead.Store(30)
	askAs("erin", "db-admin", nil)
	own := askAs("frank", "auditor", brokertest.ForAdmin)
	for {
		frame := s.frames(stream, 1)[0]
		if !strings.Contains(string(frame.Event), `"frank"`) && !strings.Contains(string(frame.Event), "GrantLapsed") {
			t.Fatalf("after the window he sees %s", frame.Event)
		}
		if *frame.Index == own {
			return
		}
	}
}

func TestEligibleOperatorSeesGrantsButNotTheirActivity(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.useAdminRoles()
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	erin := s.clientOf("erin")
	s.submitReport("db1", statement.Report{What: statement.CommandRan, Grant: string(grant), Service: "sudo", Account: "root",
		At: brokertest.Now(), Command: "/bin/true"})
	reports := func() int {
		page, err := erin.Activity(t.Context(), grant, 0)
		s.must(err)
		return len(page.Reports)
	}
	if grants, err := erin.Grants(t.Context()); err != nil || len(grants) != 1 || reports() != 0 {
		t.Errorf("outside a window: %d grants, %d reports, %v", len(grants), reports(), err)
	}
	if _, err := auditquery.Alerts(t.Context(), erin, true); broker.KindOf(err) != broker.Denied {
		t.Errorf("alerts outside a window: %v", err)
	}
	s.openWindow("erin", statement.Operator, 3600)
	if reports() != 1 {
		t.Errorf("in the window: %d reports", reports())
	}
}
