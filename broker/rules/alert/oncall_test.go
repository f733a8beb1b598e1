package alert

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// newLogAtNight returns a log whose clock is at 3 a.m., and in which alice has so far worked only by day. The on-call bot is
// an approver of her role.
func newLogAtNight(t *testing.T, change func(*policy.Role)) *testLog {
	r := newTestLog(t, func(doc *policy.Document) {
		bot := doc.People["mallory"]
		bot.Account = "pim-ssh-oncall"
		doc.People["pim-ssh-oncall"] = bot
		delete(doc.People, "mallory")
		changeRole("db-admin", func(role *policy.Role) {
			role.Approvals.From = []policy.Name{"bob", "carol", "pim-ssh-oncall"}
			change(role)
		})(doc)
	})
	r.activate(10, "carol")
	r.Now = monday + 36*day - 6*3600
	return r
}

func TestApprovalsByOnCallBotDoNotRaiseTheAlertsThatAHumansWould(t *testing.T) {
	approveAtOnce := func(by statement.Person) func(*testLog) {
		return func(r *testLog) {
			for range 25 {
				r.Open(r.request(office), by)
			}
		}
	}
	unchanged := func(*policy.Role) {}
	for sentence, c := range map[string]struct {
		role             func(*policy.Role)
		night            func(*testLog)
		fast, pair, hour int
	}{
		"its approvals raise no alert":      {role: unchanged, night: approveAtOnce("pim-ssh-oncall")},
		"a human who does the same does":    {role: unchanged, night: approveAtOnce("bob"), fast: 25, pair: 1, hour: 1},
		"a denied request is still unusual": {role: unchanged, night: func(r *testLog) { r.deny(1) }, hour: 1},
		"so is one that expires": {role: unchanged, hour: 1, night: func(r *testLog) {
			r.Add(&event.RequestExpired{Request: r.request(office).Stem.Request()})
		}},
		"a role that acts on the hour gets its alerts": {night: approveAtOnce("pim-ssh-oncall"), hour: 25,
			role: func(role *policy.Role) {
				role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.UnusualHour: policy.DemandReview}
			}},
		"it is no alternative to the only human": {night: approveAtOnce("bob"), fast: 25, hour: 1,
			role: func(role *policy.Role) { role.Approvals.From = []policy.Name{"bob", "pim-ssh-oncall"} }},
		"its name means nothing under older rules": {role: unchanged, fast: 25, pair: 1, hour: 1, night: func(r *testLog) {
			r.Events[0].(*event.PolicyAdopted).Rules = 7
			approveAtOnce("pim-ssh-oncall")(r)
		}},
	} {
		t.Run(sentence, func(t *testing.T) {
			r := newLogAtNight(t, c.role)
			c.night(r)
			want := map[policy.AlertRule]int{policy.FastApproval: c.fast, policy.SamePair: c.pair, policy.UnusualHour: c.hour}
			for rule, n := range want {
				if got := len(r.alerts(rule)); got != n {
					t.Errorf("%s: %d alerts, want %d", rule, got, n)
				}
			}
		})
	}
}

func TestNightRequestApprovedByOnCallBotIsNotLearnedAsUsualHours(t *testing.T) {
	r := newLogAtNight(t, func(*policy.Role) {})
	r.Open(r.request(office), "pim-ssh-oncall")
	r.Now += 7 * day
	r.deny(1)
	if got := len(r.alerts(policy.UnusualHour)); got != 1 {
		t.Errorf("%d alerts for a night off call, want 1", got)
	}
}

func TestAlwaysHavingSameApproverRaisesAlertEvenIfOnCallBotApprovesToo(t *testing.T) {
	r := newLogAtNight(t, func(*policy.Role) {})
	for range 25 {
		r.Open(r.request(office), "pim-ssh-oncall", "bob")
	}
	if got := len(r.alerts(policy.SamePair)); got != 1 {
		t.Errorf("%d alerts about bob, want 1", got)
	}
}
