package server

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestOperatorsAndHostAreToldWhenHostReachesItsDailyReportLimit(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) { doc.DailyBudget.Host = 100_000 }, nil)
	var until statement.Time
	for until == 0 {
		s.submitReport("db1", statement.Report{What: statement.SessionRefused, Service: "sshd", Account: "root",
			Why: strings.Repeat("x", 900)})
		if spent, is := s.event(s.events() - 1).(*event.BudgetSpent); is && spent.Ceiling {
			until = spent.Until
		}
	}
	for person, want := range map[statement.Person]statement.Time{"dave": until, "alice": 0} {
		shown, err := s.clientOf(person).Hosts(t.Context())
		s.must(err)
		for _, host := range shown.Hosts {
			if (host.Name == "db1" && host.CeilingUntil != want) || (host.Name != "db1" && host.CeilingUntil != 0) {
				t.Errorf("%s sees %s at its ceiling until %d", person, host.Name, host.CeilingUntil)
			}
		}
	}
	for name, want := range map[statement.HostName]statement.Time{"db1": until, "web1": 0} {
		_, stream := s.sendStates(name)
		frame, err := stream.Next()
		for err == nil && frame.Beat == 0 {
			frame, err = stream.Next()
		}
		if err != nil || frame.CeilingUntil != want {
			t.Errorf("the heartbeat of %s has %d: %v", name, frame.CeilingUntil, err)
		}
	}
}
