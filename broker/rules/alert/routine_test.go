package alert

import (
	"fmt"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestGrantWithoutApprovalRaisesAlertOnlyIfPolicyEnablesThatAlert(t *testing.T) {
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
			r := newTestLog(t, c.edit)
			r.Open(r.AddRequest("alice", "web-deploy", "web1", "", "x"))
			r.Open(r.AddRequest("alice", "web-deploy", "web1", "", "x"))
			r.wantAlerts(t, policy.UnapprovedGrant, c.alerts)
			if len(r.detector.Due) != c.due {
				t.Errorf("brokers act on %v", r.detector.Due)
			}
		})
	}
}

func TestCIJobFromNewNetworkRaisesAlertOnlyIfItsNetworksRarelyChange(t *testing.T) {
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
			r := &testLog{d.NewLog(monday), d, New(Difference)}
			r.Add(&event.RulesRaised{Rules: 7})
			for n := range 200 {
				r.Open(r.AddRequest(c.person, "web-deploy", "web1", fmt.Sprintf("10.0.%d.7", n%c.networks), "x"))
			}
			r.AddRequest(c.person, "web-deploy", "web1", "192.0.2.1", "x")
			r.wantAlerts(t, policy.NewNetwork, c.alerts)
		})
	}
}

func addZoe(doc *policy.Document) {
	doc.People["zoe"] = policy.PersonEntry{Account: "zoe", Keys: []statement.Key{signtest.Public(signtest.Ed25519("zoe"))}}
}

func revises(edits ...func(*policy.Document)) func(*testLog) {
	return func(r *testLog) {
		r.revise(func(doc *policy.Document) {
			for _, edit := range edits {
				edit(doc)
			}
		})
	}
}

func zoeJoins(group policy.GroupName) func(*policy.Document) {
	return func(doc *policy.Document) { doc.Groups[group] = append(doc.Groups[group], "zoe") }
}

func eligibleForRoot(who policy.Name) func(*policy.Document) {
	return changeRole("root", func(role *policy.Role) { role.Eligible = append(role.Eligible, who) })
}

func removesHosts(count int) func(*testLog) {
	return func(r *testLog) {
		for n := range count {
			r.Report(weekHost(n), statement.Report{What: statement.HostReady, Mode: statement.Enforcing})
			r.Add(&event.HostRemoved{Host: weekHost(n), Person: "dave"})
		}
	}
}

func zoeEnrolsAfter(wait statement.Time) func(*testLog) {
	return func(r *testLog) {
		r.revise(addZoe)
		r.Now += wait
		r.Add(&event.FactorEnrolled{Person: "zoe"})
	}
}

func TestRoutineAdminActionsRaiseAlertsThatNeedNoAcknowledgement(t *testing.T) {
	for name, c := range map[string]struct {
		rule         policy.AlertRule
		raised, open int
		step         func(*testLog)
	}{
		"a joiner": {policy.PolicyChange, 1, 0, revises(addZoe, zoeJoins("engineers"), eligibleForRoot("zoe"))},
		"a leaver": {policy.PolicyChange, 2, 0, func(r *testLog) {
			r.revise(addZoe)
			r.revise(func(doc *policy.Document) { delete(doc.People, "zoe") })
		}},
		"a leaver comes back": {policy.PolicyChange, 3, 1, func(r *testLog) {
			r.revise(addZoe)
			r.revise(func(doc *policy.Document) { delete(doc.People, "zoe") })
			r.revise(addZoe)
		}},
		"a label": {policy.PolicyChange, 1, 0, revises(func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"a": "b"}}}
		})},
		"a new approver":           {policy.PolicyChange, 1, 1, revises(addZoe, zoeJoins("approvers"))},
		"a whole group for a role": {policy.PolicyChange, 1, 1, revises(eligibleForRoot("approvers"))},
		"a new steward": {policy.PolicyChange, 1, 1, revises(addZoe, func(doc *policy.Document) {
			doc.Stewards.People = append(doc.Stewards.People, "zoe")
		})},
		"an auditor comes and goes": {policy.PolicyChange, 2, 2, func(r *testLog) {
			r.revise(func(doc *policy.Document) { doc.Auditors = []statement.Person{"erin", "frank"} })
			r.revise(func(doc *policy.Document) { doc.Auditors = []statement.Person{"frank"} })
		}},
		"another key for a user": {policy.PolicyChange, 1, 1, revises(func(doc *policy.Document) {
			alice := doc.People["alice"]
			alice.Keys = append(alice.Keys, signtest.Public(signtest.Ed25519("stranger")))
			doc.People["alice"] = alice
		})},
		"a joiner and a changed role": {policy.PolicyChange, 1, 1, revises(addZoe, expectsChanges)},
		"a joiner after a fork": {policy.PolicyChange, 1, 1, func(r *testLog) {
			r.Add(&event.PolicyForked{Revision: 2})
			r.revise(addZoe)
		}},
		"a joiner if the policy sets the severity": {policy.PolicyChange, 2, 2, func(r *testLog) {
			r.revise(setting(policy.PolicyChange, policy.Warning, 0))
			r.revise(addZoe)
		}},
		"a joiner under rules 7": {policy.PolicyChange, 1, 1, func(r *testLog) {
			r.Events[0].(*event.PolicyAdopted).Rules = 7
			r.revise(addZoe)
		}},
		"a joiner's TOTP secret":   {policy.FactorChange, 1, 0, zoeEnrolsAfter(day)},
		"a TOTP secret much later": {policy.FactorChange, 1, 1, zoeEnrolsAfter(8 * day)},
		"five removed hosts":       {policy.HostRemoved, 5, 0, removesHosts(5)},
		"a removed fleet":          {policy.HostRemoved, 6, 1, removesHosts(100)},
		"archiving":                {policy.ClusterChange, 1, 0, func(r *testLog) { r.Add(&event.RecordArchived{Person: "dave"}) }},
		"a broker is removed after archiving": {policy.ClusterChange, 2, 1, func(r *testLog) {
			r.Add(&event.RecordArchived{Person: "dave"}, &event.BrokerRemoved{})
		}},
		"a renewal after the reminder": {policy.PolicyExpiry, 1, 0, func(r *testLog) {
			r.Now = monday + 20*day
			r.revise(func(doc *policy.Document) { doc.Expires = monday + 90*day })
		}},
		"a revision that does not renew": {policy.PolicyExpiry, 1, 1, func(r *testLog) {
			r.Now = monday + 20*day
			r.revise(currentVersion)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, currentVersion)
			c.step(r)
			raised := r.alerts(c.rule)
			open := 0
			for _, a := range raised {
				if a.IsOpen() {
					open++
				}
				if a.Summary().Severity != policy.Warning {
					t.Errorf("chat would not get %+v", a)
				}
			}
			if len(raised) != c.raised || open != c.open {
				t.Errorf("%d raised and %d open, want %d and %d: %+v", len(raised), open, c.raised, c.open, raised)
			}
		})
	}
}
