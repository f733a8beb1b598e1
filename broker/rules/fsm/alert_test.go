package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func addAlertsAndAnswers(t *testing.T, dep *deployment) {
	doc := dep.draftRevision(func(doc *policy.Document) {
		role := policy.Role{Hosts: policy.Selector{Any: true}, Eligible: []policy.Name{"bob", "erin"},
			Accounts: []statement.Account{"deploy"}, Approvals: policy.Approvals{None: true}, PlainKey: true,
			Longest: 3600, Default: 3600, Pending: 3600, Offline: policy.Offline{Mode: policy.OfflineStrict}}
		role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.NewNetwork: policy.EndGrant,
			policy.UnusualHour: policy.DemandReview}
		role.Review = &policy.EligibilityReview{Every: statement.Day, Within: 60, By: []policy.Name{"bob", "carol"}}
		doc.Roles["watched"] = role
	})
	payload, err := policy.Draft(doc)
	if err != nil {
		t.Fatal(err)
	}
	revision, err := statement.SignPayload(statement.KindPolicy, payload, key(string(doc.Stewards.People[0])))
	if err != nil {
		t.Fatal(err)
	}
	dep.accept(revision)
	asked := dep.signRequest("erin", "watched", dep.state.Hosts()[0].Name)
	grant := dep.accept(asked).Grant
	act := func(rule policy.AlertRule) []event.Event {
		decided, _ := dep.apply(ActOn(event.GrantAlert{Grant: grant, Rule: rule}, dep.now).WithRulesOf(dep.state))
		return decided.Events
	}
	wantKinds(t, act(policy.FastApproval))
	wantKinds(t, act(policy.UnusualHour), "GrantAlerted")
	wantKinds(t, act(policy.UnusualHour))
	wantKinds(t, act(policy.NewNetwork), "GrantAlerted", "GrantRevoked")
	dep.accept(dep.signReview("frank", asked))
	addAnswers(dep)
}

func addAnswers(dep *deployment) {
	keep := func(by, of statement.Person) statement.Proof {
		return dep.sign(statement.Attestation{Head: dep.head(statement.KindAttestation, by), Role: "watched",
			People: []statement.Person{of}, Keep: true, Reason: "on call"}, key(string(by)))
	}
	dep.accept(keep("bob", "erin"))
	dep.refuse(broker.Denied, keep("bob", "bob"))
	dep.refuse(broker.Denied, keep("erin", "bob"))
	dep.refuse(broker.Missing, keep("bob", "gwen"))
	acknowledge := func(by statement.Person) statement.Proof {
		return dep.sign(statement.Acknowledgement{Head: dep.head(statement.KindAcknowledgement, by),
			Alerts: []statement.AlertID{{Event: 7, N: 1}}, Reason: "she travels"}, key(string(by)))
	}
	dep.accept(acknowledge("frank"))
	dep.refuse(broker.Denied, acknowledge("erin"))
	dep.accept(dep.sign(statement.NotifyTest{Head: dep.head(statement.KindNotifyTest, "frank")}, key("frank")))
	dep.refuse(broker.Denied, dep.sign(statement.NotifyTest{Head: dep.head(statement.KindNotifyTest, "erin")},
		key("erin")))
}
