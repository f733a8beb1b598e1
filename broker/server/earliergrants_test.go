package server

import (
	"fmt"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestRequestersEarlierGrantsAreShownWhileRequestIsPending(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	var last broker.GrantID
	for i := range 6 {
		last = s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
		if i < 5 {
			s.mustSubmit(s.endOf("alice", last, statement.Return))
		}
	}
	ran := func(host statement.HostName, command string) {
		s.submitReport(host, statement.Report{What: statement.CommandRan, Grant: string(last), Account: "postgres",
			Session: "s-1", Command: command})
	}
	for i := range 7 {
		ran("db1", fmt.Sprint("psql ", i))
	}
	ran("web1", "not a host of the grant")
	s.mustSubmit(s.endOf("dave", last, statement.Revoke))
	ask := s.deployment.SignRequest("alice", "db-admin", "db1", 3600, brokertest.Key(t), nil)
	s.mustSubmit(ask)
	id := broker.StemOf(ask.Hash()).Request()
	bob := s.joinAs("bob")
	r, err := bob.Find(t.Context(), string(id))
	s.must(err)

	e, err := bob.Earlier(t.Context(), r)
	if err != nil || len(e.Grants) != 5 || !e.More {
		t.Fatalf("want five grants and more: %+v, %v", e, err)
	}
	g := e.Grants[0]
	if g.ID != last || g.Unverified != "" || !slices.Equal(g.Approvers, []statement.Person{"bob"}) ||
		g.State != broker.PhaseRevoked || g.EndedBy != "dave" || g.SudoRuns != 7 || len(g.Reports) != 5 {
		t.Fatalf("the last grant: %+v", g)
	}
	for i, report := range g.Reports {
		if report.Text != fmt.Sprint("psql ", i+2) || !report.Verified {
			t.Errorf("report %d: %+v", i, report)
		}
	}

	wantSeen := func(when string, seen map[statement.Person]bool) {
		for person, want := range seen {
			if _, err := auditquery.Earlier(t.Context(), s.clientOf(person), id); (want && err != nil) || (!want && broker.KindOf(err) != broker.Missing) {
				t.Errorf("%s, %s sees it: want %t, got %v", when, person, want, err)
			}
		}
	}
	wantSeen("while it waits", map[statement.Person]bool{"alice": false, "erin": false, "dave": true, "frank": true})
	s.mustSubmit(s.deployment.Approve("bob", ask, nil))
	wantSeen("once it is decided", map[statement.Person]bool{"bob": false, "frank": true})
}
