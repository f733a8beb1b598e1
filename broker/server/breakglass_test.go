package server

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestBreakGlassSessionsAreServedInPages(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	for i := range breakglassPerPage + 1 {
		s.submitReport("db1", statement.Report{What: statement.HostEntered, Session: fmt.Sprintf("e-%d", i+1),
			Items: []string{"missing: its file"}})
	}
	for _, person := range []statement.Person{"alice", "bob"} {
		if _, err := s.clientOf(person).Entries(t.Context()); broker.KindOf(err) != broker.Denied {
			t.Errorf("%s: %v", person, err)
		}
	}
	for _, person := range []statement.Person{"dave", "frank"} {
		all, err := s.clientOf(person).Entries(t.Context())
		s.must(err)
		if len(all) != breakglassPerPage+1 {
			t.Fatalf("%s reads %d entries", person, len(all))
		}
		for i, one := range all {
			if output := s.openReport(&one.Report); output.Session != fmt.Sprintf("e-%d", i+1) || one.Host != "db1" ||
				one.Left != nil {
				t.Errorf("%d: %+v", i, one)
			}
		}
	}
}
