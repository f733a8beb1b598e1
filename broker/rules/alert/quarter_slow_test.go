//go:build slow

package alert

import (
	"fmt"
	"maps"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestEachDangerousPolicyChangeLeavesOpenAlert(t *testing.T) {
	root := func(change func(*policy.Role)) func(*policy.Document) { return changeRole("root", change) }
	dated := func(who policy.Name) func(*policy.Role) {
		return func(role *policy.Role) { role.Dated = []policy.Eligibility{{Who: who, Until: monday + 99*day}} }
	}
	for name, change := range map[string]func(*policy.Document){
		"a steward":                   func(doc *policy.Document) { doc.Stewards.People = []statement.Person{"dave", "erin"} },
		"an operator":                 func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "erin"} },
		"another auditor":             func(doc *policy.Document) { doc.Auditors = []statement.Person{"erin"} },
		"a steward's key":             addsKey("dave"),
		"a user's key":                addsKey("alice"),
		"a broker":                    addsBroker("b4"),
		"an approver":                 joins("yann", "approvers"),
		"an approver is sidelined":    changeRole("db-admin", func(role *policy.Role) { role.Approvals.From = []policy.Name{"approvers"} }),
		"a leaver returns":            joins("lead", "engineers"),
		"an alert is turned off":      setting(policy.Residue, policy.Off, 0),
		"fewer approvals":             root(func(role *policy.Role) { role.Approvals.Count = 1 }),
		"longer grants":               root(func(role *policy.Role) { role.Longest *= 2 }),
		"longer requests":             changeRole("web-deploy", func(role *policy.Role) { role.Pending *= 2 }),
		"shorter reasons":             changeRole("web-deploy", func(role *policy.Role) { role.ReasonLeast = 0 }),
		"another account":             root(func(role *policy.Role) { role.Accounts = []statement.Account{"app", "root"} }),
		"a whole group for a while":   root(dated("engineers")),
		"a removed role":              func(doc *policy.Document) { delete(doc.Roles, "web-deploy") },
		"a new role":                  func(doc *policy.Document) { doc.Roles["copy"] = doc.Roles["root"] },
		"unapproved root by a group":  joins("yann", "sres"),
		"unapproved root by active":   joins("yann", "owners"),
		"unapproved root for a while": changeRole("instant", dated("erin")),
	} {
		for _, rules := range []int{9, 10} {
			t.Run(fmt.Sprint(name, " under rules ", rules), func(t *testing.T) {
				r := newQuarter(t, rules)
				want := r.openByRule()
				want[policy.PolicyChange]++
				revises(joins("zoe", "engineers"), change, func(doc *policy.Document) { doc.Expires = r.Now + 90*day })(r)
				if got := r.openByRule(); !maps.Equal(got, want) {
					t.Errorf("open: %v, want %v", got, want)
				}
			})
		}
	}
}

// In each case, erin has root without approval on a sandbox, or from next year, and then gets it on db1 today.
func TestEveryWayToWidenRootAccessWithoutApprovalLeavesAnOpenAlert(t *testing.T) {
	sandbox := &policy.Selector{Labels: map[string]string{"zone": "sandbox"}}
	unlimited := changeRole("instant", func(role *policy.Role) { role.Dated = []policy.Eligibility{{Who: "erin", Until: monday + 150*day}} })
	for name, c := range map[string]struct {
		limit  policy.Eligibility
		change func(*policy.Document)
	}{
		"the limit to a host is dropped": {policy.Eligibility{Hosts: sandbox}, unlimited},
		"the start date is dropped":      {policy.Eligibility{From: monday + 120*day}, unlimited},
		"she joins an unlimited group": {policy.Eligibility{Hosts: sandbox},
			func(doc *policy.Document) { doc.Groups["sres"] = []statement.Person{"erin", "sre"} }},
		"db1 gets the label": {policy.Eligibility{Hosts: sandbox}, func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: sandbox.Labels}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newQuarter(t, 10)
			c.limit.Who = "erin"
			c.limit.Until = monday + 150*day
			r.revise(changeRole("instant", func(role *policy.Role) { role.Dated = []policy.Eligibility{c.limit} }))
			want := r.openByRule()
			want[policy.PolicyChange]++
			r.revise(c.change)
			if got := r.openByRule(); !maps.Equal(got, want) {
				t.Errorf("open: %v, want %v", got, want)
			}
		})
	}
}
