package policy

import (
	"strings"
	"testing"
)

func TestPolicyCheckRefusesUnworkableAlertAndReviewSettings(t *testing.T) {
	acts := func(rule AlertRule, action AlertAction) func(*Role) {
		return func(r *Role) { r.OnAlert = map[AlertRule]AlertAction{rule: action} }
	}
	for want, change := range map[string]func(*Role){
		`unknown alert rule "new-network"`: acts("new-network", DemandReview),
		"must be review or end":            acts(NewNetwork, "revoke"),
		"cannot act on this rule":          acts(HostSilent, DemandReview),
		"this alert rule is off":           acts(FirstUse, DemandReview),
		"lock users out":                   acts(UnusualHour, EndGrant), // it is an emergency role

		"shorter than every": func(r *Role) { r.Review = &EligibilityReview{86400, 86400, []Name{"bob"}, true} },
		"another reviewer":   func(r *Role) { r.Review = &EligibilityReview{86400, 60, []Name{"alice"}, true} },
	} {
		d := withEveryField()
		changeRole(&d, "db-admin", change)
		if err := d.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %s, got %v", want, err)
		}
	}
}
