package alert

import (
	"fmt"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestARoleWithoutApprovalRaisesAnAlertOnlyIfThePolicyAsks(t *testing.T) {
	reviews := func(role statement.RoleName) func(*policy.Document) {
		return changeRole(role, func(r *policy.Role) {
			r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.UnapprovedGrant: policy.DemandReview}
		})
	}
	for name, c := range map[string]struct {
		edit        func(*policy.Document)
		alerts, due int
	}{
		"by default":              {nil, 0, 0},
		"with a severity":         {setting(policy.UnapprovedGrant, policy.Info, 0), 2, 0},
		"with a threshold":        {setting(policy.UnapprovedGrant, "", 2), 1, 0},
		"turned off":              {setting(policy.UnapprovedGrant, policy.Off, 0), 0, 0},
		"the role acts on it":     {reviews("web-deploy"), 2, 2},
		"another role acts on it": {reviews("root"), 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t, c.edit)
			r.Open(r.Ask("alice", "web-deploy", "web1", "", "x"))
			r.Open(r.Ask("alice", "web-deploy", "web1", "", "x"))
			if r.wantAlerts(t, policy.UnapprovedGrant, c.alerts); len(r.detector.Due) != c.due {
				t.Errorf("brokers act on %v", r.detector.Due)
			}
		})
	}
}

func TestAJobHasANewNetworkOnlyIfItHasUsualOnes(t *testing.T) {
	for name, c := range map[string]struct {
		person           statement.Person
		networks, alerts int
		onAlert          policy.AlertAction
	}{
		"a job on hosted runners":      {"web-vm", 200, 0, ""},
		"a job on its own runners":     {"web-vm", 4, 1, ""},
		"a role that acts on networks": {"web-vm", 200, 196, policy.DemandReview},
		"a user":                       {"alice", 200, 196, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := brokertest.NewWithPools(t, changeRole("web-deploy", func(r *policy.Role) {
				if c.onAlert != "" {
					r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.NewNetwork: c.onAlert}
				}
			})).Deployment
			r := &record{d.NewLog(monday), d, New(Difference)}
			r.Add(&event.RulesRaised{Rules: 7})
			for n := range 200 {
				r.Open(r.Ask(c.person, "web-deploy", "web1", fmt.Sprintf("10.0.%d.7", n%c.networks), "x"))
			}
			r.Ask(c.person, "web-deploy", "web1", "192.0.2.1", "x")
			r.wantAlerts(t, policy.NewNetwork, c.alerts)
		})
	}
}
