package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func (dep *deployment) reviseDBAdmin(change func(*policy.Role)) {
	dep.t.Helper()
	dep.accept(dep.signRevision(changeRole("db-admin", change)))
}

// wantEndedOnce checks that the log has one event that ends each request, or none if isEnded is false.
func (dep *deployment) wantEndedOnce(isEnded bool, requests ...statement.Proof) {
	dep.t.Helper()
	ends := map[broker.Stem]int{}
	for _, e := range dep.events {
		switch e := e.(type) {
		case *event.GrantRevoked:
			ends[e.Grant.Stem()]++
		case *event.RequestExpired:
			ends[e.Request.Stem()]++
		}
	}
	for i, p := range requests {
		if n := ends[broker.StemOf(p.Hash())]; n > 1 || (n == 1) != isEnded {
			dep.t.Fatalf("request %d was ended %d times: %v", i, n, kinds(dep.events))
		}
	}
}

// manyOrders is the number of requests that a test files so that some IDs sort before those of their extensions, and
// some after.
const manyOrders = 6

// openExtended returns grants that bob approved. Each has an extension that carol approved, which has a pending one.
func (dep *deployment) openExtended(at statement.Time, overlaps bool) (grants, extensions []statement.Proof) {
	for range manyOrders {
		first := dep.signRequestWith(func(r *statement.Request) { r.At = at })
		g := dep.fileAndApprove(first, "bob").Grant
		second := dep.signRequestWith(func(r *statement.Request) {
			r.Extends = string(g.ID)
			r.At = g.Until
			if overlaps {
				r.At = g.From
			}
		})
		dep.fileAndApprove(second, "carol")
		third := dep.signExtension(second)
		dep.accept(third)
		grants = append(grants, first)
		extensions = append(extensions, second, third)
	}
	return grants, extensions
}

func TestRevisionThatEndsGrantAlsoEndsItsExtensions(t *testing.T) {
	underRules8And9(t, "the approver leaves", func(t *testing.T, dep *deployment, isNew bool) {
		grants, extensions := dep.openExtended(0, false)
		dep.reviseDBAdmin(func(r *policy.Role) { r.Approvals.From = []policy.Name{"carol"} })
		dep.wantEndedOnce(true, grants...)
		dep.wantEndedOnce(isNew, extensions...)
	})
	underRules8And9(t, "the requester leaves", func(t *testing.T, dep *deployment, _ bool) {
		grants, extensions := dep.openExtended(0, false)
		dep.reviseDBAdmin(func(r *policy.Role) { r.Eligible = []policy.Name{"erin"} })
		dep.wantEndedOnce(true, append(grants, extensions...)...)
	})
	underRules8And9(t, "it also completes the quorum", func(t *testing.T, dep *deployment, isNew bool) {
		dep.reviseDBAdmin(func(r *policy.Role) { r.Approvals.Count = 2 })
		var extensions []statement.Proof
		for range manyOrders {
			first := dep.openGrant()
			dep.accept(dep.signApproval("gwen", first))
			second := dep.signExtension(first)
			dep.fileAndApprove(second, "carol")
			extensions = append(extensions, second)
		}
		dep.reviseDBAdmin(func(r *policy.Role) { r.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"carol"}} })
		for _, p := range extensions {
			if r := dep.requestOf(p); (r.Grant == nil) != isNew {
				t.Errorf("the extension has the grant %v", r.Grant)
			}
		}
	})
	underRules8And9(t, "the window is shortened", func(t *testing.T, dep *deployment, isNew bool) {
		first := dep.openGrant()
		afterGap := dep.signExtension(first)
		dep.accept(afterGap)
		dep.reviseDBAdmin(func(r *policy.Role) { r.Longest = 3600 })
		dep.wantEndedOnce(false, afterGap)
		dep.reviseDBAdmin(func(r *policy.Role) {
			r.Longest = 600
			r.Default = 600
		})
		dep.wantEndedOnce(false, first)
		dep.wantEndedOnce(isNew, afterGap)
	})
}

func TestScheduledGrantRefusedAtStartAlsoEndsItsExtensions(t *testing.T) {
	for name, overlaps := range map[string]bool{"one after the other": false, "at the same time": true} {
		underRules8And9(t, "without TOTP, "+name, func(t *testing.T, dep *deployment, isNew bool) {
			grants, extensions := dep.openExtended(dep.now.Add(600), overlaps)
			dep.requireApproverCodes()
			dep.now += 600
			dep.tick()
			dep.wantEndedOnce(true, grants...)
			dep.wantEndedOnce(isNew, extensions[1])
			if isNew {
				dep.wantEndedOnce(true, extensions...)
			}
		})
		underRules8And9(t, "outside the hours, "+name, func(t *testing.T, dep *deployment, isNew bool) {
			grants, extensions := dep.openExtended(dep.now.Add(600), overlaps)
			dep.reviseDBAdmin(func(r *policy.Role) { r.Hours = officeHours })
			dep.now += 600
			c := dep.tickCommand(dep.now, nil)
			for _, start := range dep.state.Starts(dep.now) {
				c.Starts = append(c.Starts, event.StartCheck{Grant: start.Grant, Checks: broker.ProposerChecks{Local: "Sun 03:00"}})
			}
			if _, err := dep.apply(c); err != nil {
				t.Fatal(err)
			}
			dep.wantEndedOnce(true, grants...)
			dep.wantEndedOnce(isNew, extensions[1])
			if isNew {
				dep.wantEndedOnce(true, extensions...)
			}
		})
	}
}
