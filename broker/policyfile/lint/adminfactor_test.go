package lint

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestLintWarnsIfAdminMFAIsWeakerThanRoleMFA(t *testing.T) {
	const touch, pin = policy.SecurityKeyTouch, policy.SecurityKey
	for name, c := range map[string]struct {
		role   func(*policy.Role)
		enough policy.FactorKind
	}{
		"no MFA":                   {func(*policy.Role) {}, policy.NoFactor},
		"TOTP":                     {func(r *policy.Role) { r.Factors.Ask = policy.TOTP }, touch},
		"MFA at the provider":      {func(r *policy.Role) { r.Factors.Ask = policy.SignInFactor }, touch},
		"a touch without approval": {func(r *policy.Role) { r.Approvals = policy.Approvals{None: true} }, touch},
		"requesters' keys":         {func(r *policy.Role) { r.Factors.Ask = pin }, pin},
		"approvers' keys":          {func(r *policy.Role) { r.Factors.Approve = pin }, pin},
	} {
		factors := []policy.FactorKind{policy.NoFactor, touch, pin}
		for _, stewards := range factors {
			for _, operators := range factors {
				doc := withoutWarnings(t)
				changeRole(&doc, "root", c.role)
				doc.Stewards.SecondFactor = stewards
				doc.OperatorSecondFactor = operators
				for path, factor := range map[string]policy.FactorKind{"stewards.second_factor": stewards, "operator_second_factor": operators} {
					warns := slices.ContainsFunc(Warnings(&doc, 0), func(p policy.Problem) bool {
						return strings.HasPrefix(p.Error(), path+": is weaker than role root") && strings.HasSuffix(p.Msg, string(c.enough))
					})
					if warns != (slices.Index(factors, factor) < slices.Index(factors, c.enough)) {
						t.Errorf("%s, and %s is %q: %v", name, path, factor, Warnings(&doc, 0))
					}
				}
			}
		}
	}
}

func TestAStewardWithoutTheRequiredSecurityKeyCausesAWarning(t *testing.T) {
	doc := withoutWarnings(t)
	doc.Stewards.People = append(doc.Stewards.People, "gwen")
	if got := Warnings(&doc, 0); len(got) != 1 || !strings.Contains(got.Error(), "gwen cannot sign revisions") {
		t.Errorf("got %v", got)
	}
}

func TestLintListsOperatorKeysThatAStricterMFASettingNewlyDisqualifies(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) { brokertest.AddSecurityKeys(doc, "dave") })
	plain := signtest.Public(d.Keys["dave"])
	security := signtest.Public(brokertest.SecurityKey("dave"))
	for i, step := range []struct {
		factor policy.FactorKind
		want   []statement.Key
	}{
		{policy.SecurityKeyTouch, []statement.Key{plain}}, {policy.SecurityKeyTouch, nil},
		{policy.SecurityKey, []statement.Key{security}}, {policy.SecurityKey, nil},
		{policy.NoFactor, nil}, {policy.SecurityKey, []statement.Key{security, plain}},
	} {
		next := d.NextPolicy(func(doc *policy.Document) { brokertest.RequireAdminFactor(doc, step.factor) })
		got := UnpinnedKeys(d.Chain, &next)
		if !slices.Equal(got, step.want) {
			t.Fatalf("step %d: got %v, want %v", i, got, step.want)
		}
		next.Pins = map[statement.Key][]policy.Pin{}
		for _, key := range got {
			next.Pins[key] = nil
		}
		d.AdoptPolicy(d.SignPolicyWith(next, brokertest.SecurityKey("dave")))
	}
}
