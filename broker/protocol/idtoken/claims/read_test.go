package claims_test

import (
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

const now statement.Time = 1795420800

var laptop = signtest.Ed25519("laptop")

type token = brokertest.Claims

// headOfZoe returns a message head with a token that the provider issued to zoe at the time now. more overrides or adds
// claims.
func headOfZoe(p *brokertest.Provider, deployment statement.Hash, more token) statement.Head {
	all := token{"iat": now.Std().Unix(), "auth_time": now.Std().Unix() - 10}
	maps.Copy(all, more)
	return statement.Head{Deployment: deployment, Person: "zoe@corp", Created: now,
		SignIn: p.SignIn(deployment, "zoe", laptop, all)}
}

// readZoe reads zoe's token with the provider's default settings. If edit is not nil, it changes them first.
func readZoe(t *testing.T, edit func(*policy.Issuer), more token) (*policy.SignIn, error) {
	p := brokertest.NewProvider(t, "corp")
	issuer := p.Issuer()
	if edit != nil {
		edit(&issuer)
	}
	doc := &policy.Document{Issuers: map[statement.IssuerName]policy.Issuer{"corp": issuer}}
	return claims.ReadSignIn(doc, headOfZoe(p, statement.Hash{1}, more), signtest.Public(laptop))
}

func TestTokenClaimsAreValidatedAgainstProviderSettings(t *testing.T) {
	tenant := func(i *policy.Issuer) { i.Claims = map[string]string{"tid": "ours"} }
	for name, c := range map[string]struct {
		edit  func(*policy.Issuer)
		token token
		want  refusal.Code
	}{
		"issued a minute ahead":      {nil, token{"iat": int64(now + 60)}, ""},
		"issued further ahead":       {nil, token{"iat": int64(now + 61)}, "sign-in-future"},
		"issued to our client":       {nil, token{"azp": "pim-ssh"}, ""},
		"a subject with a newline":   {nil, token{"sub": "a\nb"}, "sign-in-claim-missing"},
		"groups that were left out":  {nil, token{"hasgroups": true}, "sign-in-groups-left-out"},
		"the same, but roles decide": {func(i *policy.Issuer) { i.Groups = "roles" }, token{"hasgroups": true}, ""},
		"our tenant":                 {tenant, token{"tid": "ours"}, ""},
		"another tenant":             {tenant, token{"tid": "theirs"}, "sign-in-claim-differs"},
		"a name with a space": {func(i *policy.Issuer) { i.Name = "name" }, token{"name": "Zoe Smith"},
			"sign-in-claim-unfit"},
		"an account that is a uid": {func(i *policy.Issuer) { i.Account = "login" }, token{"login": "0"},
			"sign-in-claim-unfit"},
	} {
		if _, err := readZoe(t, c.edit, c.token); codeOf(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestProviderSettingsDetermineLoginTimeAccountGroupsAndMFA(t *testing.T) {
	sinceIssued := func(i *policy.Issuer) { i.SinceIssued = true }
	twoFactors := func(i *policy.Issuer) { i.SecondFactor = map[string][]string{"amr": {"mfa"}, "acr": {"gold"}} }
	at := func(want statement.Time) func(*policy.SignIn) bool {
		return func(s *policy.SignIn) bool { return s.At == want }
	}
	for name, c := range map[string]struct {
		edit  func(*policy.Issuer)
		token token
		holds func(*policy.SignIn) bool
	}{
		"it dates from auth_time":         {nil, nil, at(now - 10)},
		"since_issued dates it from iat":  {sinceIssued, nil, at(now)},
		"since_issued needs no auth_time": {sinceIssued, token{"auth_time": nil}, at(now)},
		"without an account claim, there is no account": {func(i *policy.Issuer) { i.Account = "" }, nil,
			func(s *policy.SignIn) bool { return s.Account == "" }},
		"without a groups claim, there are no groups": {func(i *policy.Issuer) { i.Groups = "" }, token{"": "dba"},
			func(s *policy.SignIn) bool { return s.Groups == nil }},
		"groups are sorted": {nil, token{"groups": []string{"b", "a"}},
			func(s *policy.SignIn) bool { return slices.Equal(s.Groups, []policy.Name{"corp:a", "corp:b"}) }},
	} {
		if s, err := readZoe(t, c.edit, c.token); err != nil || !c.holds(s) {
			t.Errorf("%s: %+v: %v", name, s, err)
		}
	}
	for range 16 { // the settings are a map, so the order varies
		for claim, value := range map[string]string{"amr": "mfa", "acr": "gold"} {
			if s, err := readZoe(t, twoFactors, token{claim: value}); err != nil || !s.SecondFactor {
				t.Fatalf("%s alone does not show MFA: %v", claim, err)
			}
		}
	}
}

func TestOnlyProviderDomainIsStrippedFromUserName(t *testing.T) {
	for _, c := range []struct {
		domain, name string
		want         statement.Person // "": refused
	}{
		{"corp.example", "zoe@CORP.example", "zoe@corp"},
		{"corp.example", "zoe@guest.example", "zoe@guest.example@corp"},
		{"corp.example", "corp.example", "corp.example@corp"},
		{"corp.example", "@corp.example", ""},
		{"", "zoe@", "zoe@@corp"},
	} {
		s, err := readZoe(t, func(i *policy.Issuer) { i.Domain = c.domain }, token{"preferred_username": c.name})
		if (err != nil) != (c.want == "") || (err == nil && s.Person != c.want) {
			t.Errorf("%+v: %+v: %v", c, s, err)
		}
	}
}

func TestSSOTokenIsOptionalButMustComeFromAKnownProvider(t *testing.T) {
	if s, err := claims.ReadSignIn(&policy.Document{}, statement.Head{}, ""); s != nil || err != nil {
		t.Errorf("without a token: %+v: %v", s, err)
	}
	head := headOfZoe(brokertest.NewProvider(t, "corp"), statement.Hash{1}, nil)
	if _, err := claims.ReadSignIn(&policy.Document{}, head, ""); codeOf(err) != "issuer-missing" {
		t.Errorf("of an unknown issuer: %v", err)
	}
}

func codeOf(err error) refusal.Code {
	if err == nil {
		return ""
	}
	return refusal.ReasonOf(err).Code
}
