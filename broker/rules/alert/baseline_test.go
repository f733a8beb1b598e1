package alert

import (
	"fmt"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// With alice's stolen key somebody asks at night from elsewhere, and opens roles that need no approval.
func TestThreat_UnapprovedRequestsAreNotLearnedAsUsualBehaviour(t *testing.T) {
	for _, rule := range []policy.AlertRule{policy.UnusualHour, policy.NewNetwork} {
		r := newTestLog(t, nil)
		r.activate(12, "bob")
		r.Now += 18 * hour
		for n := range 5 {
			r.Open(r.AddRequest("alice", "web-deploy", "web1", "192.0.2.1", "x"))
			if len(r.alerts(rule)) != n+1 {
				t.Fatalf("%s is silent at attempt %d", rule, n)
			}
			r.acknowledge("alice", r.alerts(rule)[n])
		}
		r.acknowledge("frank", r.alerts(rule)[0])
		r.request("192.0.2.1")
		if len(r.alerts(rule)) != 5 {
			t.Errorf("%s fires after an auditor has accepted it", rule)
		}
	}
}

func TestUsualHoursWrapAtMidnightAndTreatWeekendsSeparately(t *testing.T) {
	var u usualHours
	late := monday + 14*hour
	u.add(late)
	if u.near(late+2*hour) != 1 || u.near(late+3*hour) != 0 || u.near(late+5*day) != 0 {
		t.Errorf("%v", u)
	}
}

func TestGrantEndedByAnAlertIsNotLearnedAsUsualBehaviour(t *testing.T) {
	r := newTestLog(t, changeRole("db-admin", func(r *policy.Role) {
		r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.NewNetwork: policy.EndGrant}
	}))
	r.activate(5, "bob")
	r.request("192.0.2.1")
	r.Open(r.request("192.0.2.1"), "bob")
	r.Open(r.request("192.0.2.1"), "bob")
	if len(r.alerts(policy.NewNetwork)) != 3 || len(r.detector.Due) != 2 {
		t.Errorf("due: %v", r.detector.Due)
	}
}

func TestAlertFloodEvictsOnlyAlertsOfSameRule(t *testing.T) {
	r := newTestLog(t, nil)
	r.report(statement.HostEntered, "")
	for range MaxAlerts {
		r.Add(&event.FactorEnrolled{Person: "mallory"})
	}
	if len(r.alerts(policy.BreakglassEntry)) != 1 || len(r.detector.Alerts) > MaxAlerts {
		t.Errorf("%d alerts are kept", len(r.detector.Alerts))
	}
}

func TestEachAccessReviewShowsRecommendationAndOutcomeForEachUser(t *testing.T) {
	r := newTestLog(t, reviewed)
	want := func(afterDays statement.Time, text string) {
		t.Helper()
		r.Now = monday + afterDays*day
		r.alerts("")
		got := ""
		for _, e := range r.detector.Eligibilities("db-admin", r.Now) {
			got += fmt.Sprintf("%s %s/%s ", e.Person, e.Recommended, e.Outcome)
		}
		if got != text {
			t.Errorf("day %d: %q, want %q", afterDays, got, text)
		}
	}
	answer := func(person statement.Person, keep bool) {
		r.Add(&event.EligibilityReviewed{Person: "bob", Proof: brokertest.Unsigned(
			statement.Attestation{Role: "db-admin", People: []statement.Person{person}, Keep: keep})})
	}
	want(9, "alice keep/open erin keep/open ")
	r.activate(1, "bob")
	answer("alice", true)
	r.revise(changeRole("db-admin", func(r *policy.Role) { r.Eligible = []policy.Name{"engineers", "frank"} }))
	want(10, "alice keep/keep erin keep/remove frank keep/ ")
	want(30, "alice keep/open erin remove/remove frank keep/open ")
	answer("erin", false)
	answer("alice", true)
	want(60, "alice remove/open erin remove/remove frank remove/remove ")
}

func TestUsersCannotAcknowledgeAlertsAboutTheirOwnActions(t *testing.T) {
	r := newTestLog(t, nil)
	r.Open(r.request(office), "dave")
	r.revise(emergency)
	r.Add(&event.FactorReset{Person: "dave", Of: "alice"})
	for _, rule := range []policy.AlertRule{policy.FastApproval, policy.PolicyChange, policy.FactorChange} {
		r.acknowledge("dave", r.alerts(rule)[0])
		r.acknowledge("frank", r.alerts(rule)[0])
		if r.alerts(rule)[0].AcknowledgedBy != "frank" {
			t.Errorf("%+v", r.alerts(rule))
		}
	}
}
