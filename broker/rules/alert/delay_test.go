package alert

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestAlertAboutDelayedRevisionIsAtLeastAWarning(t *testing.T) {
	for name, c := range map[string]struct {
		rules     int
		set, want policy.Severity
	}{
		"the rule is off":                  {8, policy.Off, policy.Warning},
		"destinations skip info":           {8, policy.Info, policy.Warning},
		"critical stays":                   {8, policy.Critical, policy.Critical},
		"older brokers are in the cluster": {7, policy.Info, policy.Info},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, func(doc *policy.Document) {
				currentVersion(doc)
				doc.Alerts = map[policy.AlertRule]policy.AlertSetting{policy.PolicyChange: {Severity: c.set}}
			})
			r.Events[0].(*event.PolicyAdopted).Rules = c.rules
			waiting := r.deployment.SignPolicy(r.deployment.NextPolicy(emergency), "dave")
			r.Add(&event.PolicyAnnounced{Revision: 2, From: r.Now + day, Proof: waiting, Stewards: []statement.Person{"dave"}})
			if got := r.wantAlerts(t, policy.PolicyChange, 1)[0].Severity; got != c.want {
				t.Errorf("the severity is %s, want %s", got, c.want)
			}
		})
	}
}
