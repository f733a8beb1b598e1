package alert

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func (r *testLog) underRules(rules int) *testLog {
	r.Events[0].(*event.PolicyAdopted).Rules = rules
	return r
}

func (r *testLog) open(rule policy.AlertRule) []Alert {
	return slices.DeleteFunc(r.alerts(rule), func(a Alert) bool { return !a.IsOpen() })
}

func TestWeekOfOnCallRequestsFromHomeLeavesOnlyOneOpenAlert(t *testing.T) {
	for rules, want := range map[int][2]int{8: {7, 2}, 9: {1, 0}} {
		r := newLogAtNight(t, func(*policy.Role) {}).underRules(rules)
		for range 7 {
			r.Open(r.request("192.0.2.7"), "pim-ssh-oncall")
			r.deny(1)
			r.Now += day
		}
		r.wantAlerts(t, policy.NewNetwork, 7) // the bot does not make the network usual
		if got := [2]int{len(r.open(policy.NewNetwork)), len(r.open(policy.Denials))}; got != want {
			t.Errorf("under rules %d, the open alerts of networks and denials are %v, want %v", rules, got, want)
		}
	}
}

func TestAlertAboutRevisionListsRootAccessWithoutApprovalFirst(t *testing.T) {
	for rules, want := range map[int]string{8: "the policy expires", 9: "zz-root is granted without approval"} {
		r := newTestLog(t, nil).underRules(rules)
		r.revise(func(doc *policy.Document) {
			doc.Expires += day
			doc.Auditors = []statement.Person{"bob", "carol", "frank"}
			role := doc.Roles["db-admin"]
			role.Accounts = []statement.Account{"root"}
			role.Approvals = policy.Approvals{None: true}
			role.PlainKey = true
			doc.Roles["zz-root"] = role
		})
		if a := r.wantAlerts(t, policy.PolicyChange, 1)[0]; !strings.HasPrefix(a.Text, "policy revision 2: "+want) {
			t.Errorf("under rules %d: %s", rules, a.Text)
		}
	}
}
