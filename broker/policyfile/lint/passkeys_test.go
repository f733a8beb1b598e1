package lint

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
)

func TestLintWarnsAboutRiskyOrUselessPasskeySettings(t *testing.T) {
	for _, c := range []struct {
		change func(*policy.Role)
		want   string
	}{
		{func(*policy.Role) {}, ""},
		{func(r *policy.Role) { r.Approvals.Count = 2 }, ""},
		{func(r *policy.Role) {
			r.Approvals.Count = 2
			r.Passkeys = 2
		}, "allows all 2 approvals"},
		{func(r *policy.Role) { r.Approvals.From = []policy.Name{"carol"} }, "no approver of this role has a passkey"},
		{func(r *policy.Role) { r.Eligible = []policy.Name{"corp:dba"} }, "lets corp and the mobile approval server together obtain this role"},
		{func(r *policy.Role) { r.Factors.Approve = policy.SecurityKey }, "weakens second_factor"},
	} {
		d := withSSO(t)
		brokertest.AddPasskeys(&d, "bob")
		role := d.Roles["db-admin"]
		role.Eligible = []policy.Name{"alice"}
		role.Passkeys = 1
		c.change(&role)
		d.Roles["db-admin"] = role
		l := &linter{doc: &d, exposure: exposure.Of(&d, 0)}
		l.passkeys(nil, "db-admin")
		if got := l.warnings.Error(); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
