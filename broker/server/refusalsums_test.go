package server

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestRefusalsOverTheDailyLimitAreLoggedOnlyAsASummary(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) { doc.DailyBudget.Key = 100_000 }, nil)
	refused := func() (isRecorded bool) {
		before := s.events()
		s.mustRefuse(s.deployment.SignRequest("alice", "root", "db1", 60, brokertest.Key(t), func(r *statement.Request) {
			r.Role = "no-such-role"
			r.Reason = strings.Repeat("x", statement.MaxReason)
		}), broker.Missing)
		return s.events() > before
	}
	for unrecorded := 0; unrecorded < 3; {
		if !refused() {
			unrecorded++
		}
	}
	for range 2 { // the second has nothing to record
		s.server.recordRefusalSums(t.Context())
	}
	if sum, _ := s.event(s.events() - 1).(*event.RefusalsSummed); sum == nil || sum.Count != 3 || sum.Person != "alice" {
		t.Errorf("the last event is %+v", s.event(s.events()-1))
	}
	s.mustSubmit(s.deployment.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil))
}
