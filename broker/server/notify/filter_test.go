package notify

import (
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
)

func TestDestinationSubscribedToOpenAlertsMissesOnlyRoutineAlerts(t *testing.T) {
	needed := []string{"alice.*pim-ssh approve", "pim-ssh show", "proposes policy revision 2", "factor_change"}
	for name, c := range map[string]struct{ events, want []string }{
		"quiet":   {[]string{requests, outcomes, openAlerts}, needed},
		"default": {nil, append(slices.Clone(needed), "archived")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Destination{Events: c.events}, func(doc *policy.Document) {
				role := doc.Roles["db-admin"]
				role.Approvals = policy.Approvals{None: true}
				role.PlainKey = true
				doc.Roles["staging"] = role
			})
			s.log.Add(&event.RulesRaised{Person: "dave", Rules: feature.RoutineAlerts})
			s.want("cluster_change")

			unapproved := s.log.AddRequest("alice", "staging", "db1", "", "work")
			s.log.Open(unapproved)
			approved := s.file("alice", nil)
			s.log.Now += 60
			s.log.Open(approved, "bob")
			s.log.Add(&event.GrantLapsed{Grant: unapproved.ID}, &event.GrantLapsed{Grant: approved.ID},
				&event.RevisionProposed{Revision: 2, Person: "gwen"})
			s.log.Now += 8 * 24 * 3600
			s.log.Add(&event.FactorEnrolled{Person: "alice"}, &event.RecordArchived{Person: "dave"})
			s.want(c.want...)
		})
	}
}
