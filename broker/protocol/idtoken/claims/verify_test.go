package claims_test

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestSSOSessionLifetimeIgnoresRevisionsWithoutItsProvider(t *testing.T) {
	p := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, nil)
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { p.AddTo(doc); doc.V = 5 }), "dave"))
	head := headOfZoe(p, d.Chain.Deployment(), nil)
	end := now.Add(statement.Day - 10)
	for head.Policy.Revision = range 3 { // there is no revision 0, and revision 1 has no issuer
		head.Created = end - 1
		if s, err := claims.Verify(d.Chain, head, signtest.Public(laptop)); err != nil || s.Until != end {
			t.Errorf("under revision %d: %+v: %v", head.Policy.Revision, s, err)
		}
	}
	head.Created = end
	if _, err := claims.Verify(d.Chain, head, signtest.Public(laptop)); codeOf(err) != "sign-in-over" {
		t.Errorf("signed at its end: %v", err)
	}
}

func TestRoleCanRequireACertainIdentityProviderAndRecentMFA(t *testing.T) {
	atCorp := policy.Role{SignIn: "corp"}
	recent := policy.Role{Factors: policy.Factors{Fresh: 300}}
	withMFA := func(age statement.Seconds) policy.SignIn { return policy.SignIn{SecondFactor: true, At: now.Add(-age)} }
	for name, c := range map[string]struct {
		role   policy.Role
		factor policy.FactorKind
		signIn policy.SignIn
		want   refusal.Code
	}{
		"a user of that issuer":        {atCorp, policy.NoFactor, policy.SignIn{Issuer: "corp"}, ""},
		"a user of another issuer":     {atCorp, policy.NoFactor, policy.SignIn{Issuer: "other"}, "sign-in-missing"},
		"a CI job of another issuer":   {atCorp, policy.NoFactor, policy.SignIn{Issuer: "ci", Machine: true}, ""},
		"old MFA, and no limit":        {policy.Role{}, policy.SignInFactor, withMFA(3600), ""},
		"MFA exactly at the limit":     {recent, policy.SignInFactor, withMFA(300), ""},
		"MFA a second over that limit": {recent, policy.SignInFactor, withMFA(301), "sign-in-not-fresh"},
	} {
		if err := claims.CheckDemands(c.role, "root", c.factor, &c.signIn, now); codeOf(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
