package alert

import (
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func (r *testLog) reviewGrant(by statement.Person, g broker.Grant) {
	r.Add(&event.GrantReviewed{Grant: g.ID, Person: by, Proof: brokertest.Unsigned(statement.Review{})})
}

// reviewSessions logs a review of each of a host's break-glass sessions in ids. If an ID was used twice, the review is
// of the first session.
func (r *testLog) reviewSessions(by statement.Person, host statement.HostName, ids ...string) {
	for _, id := range ids {
		at := slices.IndexFunc(r.Events, func(e event.Event) bool {
			row := summary.Of(e)
			return row.BeginsThread() && row.Entry == summary.BreakglassID(id, host)
		})
		r.Add(&event.EntryReviewed{Host: host, Session: id, Person: by,
			Proof: brokertest.Unsigned(statement.Review{Entry: r.Events[at].(*event.HostReported).Proof.Hash()})})
	}
}

func (r *testLog) wantOpen(t *testing.T, want map[policy.AlertRule]int) {
	t.Helper()
	if got := r.openByRule(); !maps.Equal(got, want) {
		t.Errorf("open: %v, want %v", got, want)
	}
}

var isEmergency = changeRole("db-admin", func(role *policy.Role) {
	role.Emergency = true
	role.PlainKey = true
})

func TestReviewOfEmergencyGrantClosesItsAlert(t *testing.T) {
	for name, c := range map[string]struct {
		rules  int
		change edit
		closes bool
	}{
		"under rules 10":             {10, func(*policy.Document) {}, true},
		"under rules 9":              {9, func(*policy.Document) {}, false},
		"with a configured severity": {10, setting(policy.EmergencyGrant, policy.Critical, 0), false},
	} {
		r := newLogWithStewards(t, c.rules, isEmergency, c.change)
		reviewed, other := r.request(office), r.request(office)
		r.Open(reviewed)
		r.Open(other)
		r.reviewGrant("bob", reviewed)

		alerts := r.alerts(policy.EmergencyGrant)
		want := SignOff{}
		if c.closes {
			want.Event = uint64(len(r.Events) - 1)
		}
		if a := alerts[0]; a.ClosedBy != want || (a.AcknowledgedBy == "bob") != c.closes || a.Routine || !alerts[1].IsOpen() {
			t.Errorf("%s: %+v", name, alerts)
		}
	}
}

func TestReviewClosesAlertAboutChangesLeftBehindOnlyIfAlertRequiredIt(t *testing.T) {
	for action, want := range map[policy.AlertAction]map[policy.AlertRule]int{
		"": {policy.Residue: 1}, policy.EndGrant: {policy.Residue: 1}, policy.DemandReview: {},
	} {
		r := newLogWithStewards(t, 10, changeRole("db-admin", func(role *policy.Role) {
			role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.NewNetwork: policy.DemandReview}
			if action != "" {
				role.OnAlert[policy.Residue] = action
			}
		}))
		r.activate(5, "bob")
		g := r.request("192.0.2.7")
		r.Now += 60
		r.Open(g, onCallBot)
		r.reportChanges("db1", string(g.ID), "planted: /etc/sudoers.d/x: sudo rules")
		r.wantOpen(t, map[policy.AlertRule]int{policy.NewNetwork: 1, policy.Residue: 1})

		r.reviewGrant("frank", g)
		r.request("192.0.2.7") // the review has made this network usual
		r.wantOpen(t, want)
	}
}

func TestAReviewDoesNotCloseAnAlertAboutTheReviewer(t *testing.T) {
	alone := func(doc *policy.Document) { doc.Auditors = []statement.Person{"dave"} }
	for name, c := range map[string]struct {
		change           edit
		holder, reviewer statement.Person
		open             int
	}{
		"there is another admin":    {func(*policy.Document) {}, "dave", "dave", 1},
		"the only admin":            {alone, "dave", "dave", 0},
		"a colleague of that admin": {alone, "dave", "bob", 0},
	} {
		r := newLogWithStewards(t, 10, isEmergency, c.change)
		g := r.AddRequest(c.holder, "db-admin", "db1", office, "outage")
		r.Open(g)
		r.reviewGrant(c.reviewer, g)
		if open := r.open(policy.EmergencyGrant); len(open) != c.open {
			t.Errorf("%s: %d are open, want %d", name, len(open), c.open)
		}
	}
}

func TestAlertAboutDrillClosesWhenItsLastSessionIsReviewed(t *testing.T) {
	for _, c := range []struct {
		first, last statement.Person // dave announced the drill
		open        int
	}{{"frank", "frank", 0}, {"dave", "frank", 1}, {"frank", "dave", 1}} {
		r := newLogWithStewards(t, 10)
		r.reportReady("db2")
		r.drill("db1")
		r.drill("db2")
		r.reviewSessions(c.first, "db1", "e-1", "e-2")
		r.wantOpen(t, map[policy.AlertRule]int{policy.BreakglassEntry: 1})
		r.reviewSessions(c.last, "db2", "e-1", "e-2")
		if open := r.open(policy.BreakglassEntry); len(open) != c.open {
			t.Errorf("%+v: %d are open", c, len(open))
		}
	}
}

func TestBreakGlassAlertClosesOnlyWhenThatSessionIsReviewed(t *testing.T) {
	for name, enter := range map[string]func(*testLog){
		"unannounced": func(r *testLog) { r.session("db1", statement.HostEntered, "e-1") },
		"a false drill": func(r *testLog) {
			r.announce("db1")
			r.session("db1", statement.HostEntered, "e-1")
			r.Report("db1", statement.Report{What: statement.HostDrilled})
			r.Now += hour
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLogWithStewards(t, 10)
			enter(r)
			r.session("db1", statement.HostLeft, "e-1")
			r.reportReady("db1")
			if len(r.open(policy.BreakglassEntry)) == 0 {
				t.Error("the host's reports closed the alert")
			}
			r.reviewSessions("frank", "db1", "e-1")
			r.wantOpen(t, nil)
		})
	}
}

func TestAReviewDoesNotCloseTheAlertAboutAnotherSessionWithTheSameID(t *testing.T) {
	r := newLogWithStewards(t, 10)
	r.session("db1", statement.HostEntered, "e-1")
	r.Now += hour // the host is rebuilt
	r.session("db1", statement.HostEntered, "e-1")
	r.reviewSessions("frank", "db1", "e-1")
	if !r.alerts(policy.BreakglassEntry)[1].IsOpen() {
		t.Error("the second session's alert was closed")
	}
}

func TestInfoAlertsNeedNoAcknowledgementByDefault(t *testing.T) {
	for _, c := range []struct {
		rules    int
		severity policy.Severity
		open     int
	}{{9, "", 1}, {10, "", 0}, {10, policy.Info, 1}} {
		r := newLogWithStewards(t, c.rules, setting(policy.FastApproval, c.severity, 6))
		r.Open(r.request(office), "bob")
		a := r.wantAlerts(t, policy.FastApproval, 1)[0]
		open := len(r.open(policy.FastApproval))
		r.acknowledge("frank", a)
		if open != c.open || r.alerts(policy.FastApproval)[0].AcknowledgedBy != "frank" {
			t.Errorf("%+v: %d were open, and now there is %+v", c, open, r.alerts(policy.FastApproval))
		}
	}
}
