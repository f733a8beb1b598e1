package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// A compromised leader checks one start several times, or sends no check. What honest brokers record must follow from
// the record itself, or every later audit would blame them for forgery.
func TestThreat_LeaderCannotStartScheduledGrantWithoutCheckingRolesConditions(t *testing.T) {
	within := broker.ProposerChecks{Hours: true, Local: "Mon 09:10"}
	without := broker.ProposerChecks{Local: "Sun 03:00"}
	for name, try := range map[string]struct {
		said func(broker.GrantID) []event.StartCheck
		want []broker.EventKind
	}{
		"twice, with another in between": {func(g broker.GrantID) []event.StartCheck {
			return []event.StartCheck{{Grant: g, Checks: within}, {Grant: lowestGrantID, Checks: within},
				{Grant: g, Checks: within}}
		}, []broker.EventKind{"GrantStarted"}},
		"started, then revoked": {func(g broker.GrantID) []event.StartCheck {
			return []event.StartCheck{{Grant: g, Checks: within}, {Grant: lowestGrantID, Checks: within},
				{Grant: g, Checks: without}}
		}, []broker.EventKind{"GrantStarted"}},
		"a verdict of nothing": {func(g broker.GrantID) []event.StartCheck {
			return []event.StartCheck{{Grant: g, Checks: broker.ProposerChecks{}}}
		}, nil},
		"a verdict of something else": {func(g broker.GrantID) []event.StartCheck {
			return []event.StartCheck{{Grant: g, Checks: broker.ProposerChecks{Source: "10.0.0.1"}}}
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(_ *policy.Document, role *policy.Role) { role.Hours = officeHours })
			p := dep.signRequestWith(func(r *statement.Request) { r.At = dep.now.Add(600) })
			dep.accept(p, withChecks(within))
			dep.accept(dep.signApproval("bob", p), withChecks(within))
			dep.now += 600
			c := dep.tickCommand(dep.now, nil)
			c.Starts = try.said(dep.requestOf(p).Grant.ID)
			d, err := dep.apply(c)
			if err != nil {
				t.Fatal(err)
			}
			wantKinds(t, d.Events, try.want...)
		})
	}
}

// lowestGrantID is a grant ID that sorts before every other.
const lowestGrantID broker.GrantID = "g-22222222222222222222222222"
