package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func expiring(at statement.Time) func(*policy.Document) {
	return func(doc *policy.Document) { doc.Expires = at }
}

// currentVersion sets the policy's format to policyVersion, so that record.revise does not change it, and makes the
// policy expire in 30 days.
func currentVersion(doc *policy.Document) {
	doc.V = policyVersion
	doc.Expires = monday + 30*day
}

func TestPolicyExpiryRaisesOneAlertBeforeAndOneAfter(t *testing.T) {
	r := newTestLog(t, currentVersion)
	r.Now += 20 * day
	r.reportReady("db1", "policy_expires_soon: policy: policy revision 1 expires")
	r.revise(func(doc *policy.Document) { emergency(doc); doc.Expires = monday + 30*day })
	r.Now += 9 * day
	r.wantAlerts(t, policy.PolicyExpiry, 1)
	r.Now += 2 * day
	r.reportReady("db1", "policy_expired: policy: policy revision 2 expired")
	if a := r.wantAlerts(t, policy.PolicyExpiry, 2)[1]; !strings.HasPrefix(a.Text, "the policy expired at") {
		t.Errorf("%+v", a)
	}
	r.wantAlerts(t, policy.HostFinding, 0)

	r.revise(expiring(r.Now + 6*day)) // shorter than the notice
	r.Now += 3*day - hour
	r.wantAlerts(t, policy.PolicyExpiry, 2)
	r.reportReady("db1", "policy_expired: policy: policy revision 2 expired") // it has missed the renewal
	r.wantAlerts(t, policy.HostFinding, 1)
	r.Now += hour
	r.wantAlerts(t, policy.PolicyExpiry, 3)
}

func TestPolicyRenewalRaisesNoAlertUnlessItChangesMore(t *testing.T) {
	renew := expiring(monday + 90*day)
	for name, c := range map[string]struct {
		happen func(*testLog)
		alerts int
	}{
		"a renewal":           {func(r *testLog) { r.revise(renew) }, 0},
		"an earlier expiry":   {func(r *testLog) { r.revise(expiring(monday + day)) }, 1},
		"with another change": {func(r *testLog) { r.revise(func(doc *policy.Document) { renew(doc); emergency(doc) }) }, 1},
		"against custodians":  {func(r *testLog) { r.Add(&event.PolicyAnnounced{Revision: 2}); r.revise(renew) }, 1},
		"after a fork":        {func(r *testLog) { r.Add(&event.PolicyForked{Revision: 1}); r.revise(renew) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, currentVersion)
			c.happen(r)
			r.wantAlerts(t, policy.PolicyChange, c.alerts)
		})
	}
}

func TestPolicyExpiryAlertsFireAgainAfterFastClockIsCorrected(t *testing.T) {
	r := newTestLog(t, currentVersion)
	r.Now += 365 * day
	r.reportReady("db1")
	r.Now -= 365 * day
	r.Add(&event.EpochBegun{Epoch: 1, Person: "dave", Rules: event.Rules})
	r.Now += 29 * day
	if a := r.wantAlerts(t, policy.PolicyExpiry, 4); !a[0].Routine || !a[1].Routine || a[3].Routine {
		t.Errorf("%+v", a)
	}
}

func TestPolicyExpiryAlertIsCriticalInLastWeek(t *testing.T) {
	for configured, want := range map[policy.Severity][]policy.Severity{
		"":          {policy.Warning, policy.Critical, policy.Critical},
		policy.Info: {policy.Info, policy.Info},
	} {
		r := newTestLog(t, func(doc *policy.Document) {
			currentVersion(doc)
			doc.Alerts = map[policy.AlertRule]policy.AlertSetting{policy.PolicyExpiry: {Severity: configured, Threshold: 14 * day}}
		})
		r.Events[0].(*event.PolicyAdopted).Rules = feature.CriticalExpiryAlerts
		r.Now += 23*day - hour
		r.wantAlerts(t, policy.PolicyExpiry, 1)
		r.Now += 8 * day
		for i, a := range r.wantAlerts(t, policy.PolicyExpiry, len(want)) {
			if a.Severity != want[i] {
				t.Errorf("alert %d is %s, want %s", i, a.Severity, want[i])
			}
		}
	}
}
