package claims_test

import (
	"encoding/json/jsontext"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// readUnder reads zoe's token under a policy version. The policy lists alice, and has a role that gives postgres.
func readUnder(t *testing.T, version int, more token) (*policy.SignIn, error) {
	p := brokertest.NewProvider(t, "corp")
	issuer := p.Issuer()
	issuer.Account = "login"
	issuer.Claims = map[string]string{"email_verified": "true"}
	for claim, usual := range (token{"login": "zoe", "email_verified": true}) {
		if _, has := more[claim]; !has {
			more[claim] = usual
		}
	}
	doc := &policy.Document{V: version, Issuers: map[statement.IssuerName]policy.Issuer{"corp": issuer},
		People: map[statement.Person]policy.PersonEntry{"alice": {Account: "alice"}},
		Roles:  map[statement.RoleName]policy.Role{"db": {Accounts: []statement.Account{"postgres"}}}}
	return claims.ReadSignIn(doc, headOfZoe(p, statement.Hash{1}, more), signtest.Public(laptop))
}

func TestInvalidClaimBlocksSSOLoginOnlyIfItAffectsAccess(t *testing.T) {
	const differs, unfit, taken = "sign-in-claim-differs", "sign-in-claim-unfit", "sign-in-account-taken"
	two := []string{"project", "pim-ssh"}
	for name, c := range map[string]struct {
		token         token
		before, since refusal.Code // policy.SSOVersion
		account       statement.Account
	}{
		"no account":                       {token{"login": nil}, unfit, "", ""},
		"an account with a space":          {token{"login": "zoe smith"}, unfit, "", ""},
		"the system's account":             {token{"login": "Root"}, taken, "", ""},
		"a role's account":                 {token{"login": "postgres"}, taken, "", ""},
		"a listed user's account":          {token{"login": "Alice"}, taken, taken, ""},
		"too many groups":                  {token{"hasgroups": true}, "sign-in-groups-left-out", "", "zoe"},
		"groups behind a link":             {token{"_claim_names": token{"groups": "src1"}}, "sign-in-groups-left-out", "", "zoe"},
		"half an emoji in an unused claim": {token{"nickname": jsontext.Value(`"\ud83d"`)}, "sign-in-unsound", "", "zoe"},
		"half an emoji in the subject":     {token{"sub": jsontext.Value(`"a\ud83d"`)}, "sign-in-unsound", "sign-in-claim-missing", ""},
		"two audiences, issued to us":      {token{"aud": two, "azp": "pim-ssh"}, differs, "", "zoe"},
		"two audiences, issued to another": {token{"aud": two, "azp": "project"}, differs, differs, ""},
		"two audiences, without azp":       {token{"aud": two}, differs, differs, ""},
		"issued to us, for another":        {token{"aud": "project", "azp": "pim-ssh"}, differs, differs, ""},
		"auth_time a minute ahead":         {token{"auth_time": int64(now + 60)}, "", "", "zoe"},
		"auth_time further ahead":          {token{"auth_time": int64(now + 61)}, "", "sign-in-future", ""},
		// https://github.com/authlib/authlib/issues/309
		"auth_time with a fraction": {token{"auth_time": float64(now) - 0.25}, "", "", "zoe"},
		// https://github.com/zitadel/oidc/issues/137
		"a boolean as a string": {token{"email_verified": "true"}, "", "", "zoe"},
		// https://github.com/CZ-NIC/pyoidc/issues/417
		"updated_at as a date": {token{"updated_at": "2026-08-28T16:10:58.969Z"}, "", "", "zoe"},
	} {
		if _, err := readUnder(t, policy.SSOVersion-1, c.token); codeOf(err) != c.before {
			t.Errorf("%s, under the old version: got %v, want %q", name, err, c.before)
		}
		if s, err := readUnder(t, policy.SSOVersion, c.token); codeOf(err) != c.since || (err == nil && s.Account != c.account) {
			t.Errorf("%s: got %+v and %v, want account %q and %q", name, s, err, c.account, c.since)
		}
	}
}

func TestUnusualSSOUserNamesAreEscapedInsteadOfRefused(t *testing.T) {
	const tag = "~0efd37672cb47a2d"
	for name, want := range map[any]string{
		"zoe_partner.example#EXT#@corp.onmicrosoft.com": "zoe_partner.example%23ext%23@corp.onmicrosoft.com",

		"Zoë":                    "zo%c3%ab",
		"zo%c3%ab":               "zo%25c3%25ab",
		"z\u043ee":               "z%d0%bee", // a Cyrillic o
		"zoe\u200b":              "zoe%e2%80%8b",
		"zoe smith":              "zoe%20smith",
		`CORP\zoe`:               "corp%5czoe",
		"-rf\n":                  "%2drf%0a",
		"user~1":                 "user%7e1",
		nil:                      "user" + tag,
		strings.Repeat("z", 101): strings.Repeat("z", 83) + tag,
	} {
		s, err := readUnder(t, policy.SSOVersion, token{"preferred_username": name})
		if err != nil || string(s.Person) != want+"@corp" {
			t.Errorf("%q: got %+v and %v, want %s", name, s, err, want)
		}
		if _, err := readUnder(t, policy.SSOVersion-1, token{"preferred_username": name}); codeOf(err) != "sign-in-claim-unfit" {
			t.Errorf("%q, under the old version: %v", name, err)
		}
	}
}

func TestGroupsClaimMayBeSingleStringOrObject(t *testing.T) {
	zitadel := token{"dba": token{"1234": "corp.example"}, "web": false, "ops": token{}, "dev": nil}
	for name, c := range map[string]struct {
		groups any
		want   []policy.Name
	}{
		// https://github.com/goharbor/harbor/issues/15416
		"one group as a string":        {"dba", []policy.Name{"corp:dba"}},
		"commas separate nothing":      {"x,dba", []policy.Name{"corp:x,dba"}},
		"an object":                    {zitadel, []policy.Name{"corp:dba"}},
		"a list of objects":            {[]token{{"name": "dba"}}, nil},
		"a group with invalid Unicode": {jsontext.Value(`["\ud83d","dba"]`), []policy.Name{"corp:dba"}},
	} {
		if s, err := readUnder(t, policy.SSOVersion, token{"groups": c.groups}); err != nil || !slices.Equal(s.Groups, c.want) {
			t.Errorf("%s: got %+v and %v, want %v", name, s, err, c.want)
		}
	}
	if s, err := readUnder(t, policy.SSOVersion-1, token{"groups": zitadel}); err != nil || slices.Contains(s.Groups, "corp:dba") {
		t.Errorf("an object, under the old version: %+v: %v", s, err)
	}
}

func TestSSOLoginAgeIsMeasuredFromAuthTime(t *testing.T) {
	for name, c := range map[string]struct {
		version                        int
		issued, authenticated, at, end statement.Time
	}{
		"Entra dates iat back":      {policy.SSOVersion, now - 300, now - 2, now - 2, now - 300},
		"iat is further back":       {policy.SSOVersion, now - 400, now, now - 100, now - 400},
		"the login is older":        {policy.SSOVersion, now, now - 900, now - 900, now - 900},
		"Entra, under the old rule": {policy.SSOVersion - 1, now - 300, now - 2, now - 300, now - 300},
	} {
		s, err := readUnder(t, c.version, token{"iat": int64(c.issued), "auth_time": int64(c.authenticated)})
		if err != nil || s.At != c.at || s.Until != c.end.Add(statement.Day) {
			t.Errorf("%s: %+v: %v", name, s, err)
		}
	}
}

func TestCIJobTokenAgeIsMeasuredFromIatClaim(t *testing.T) {
	p := brokertest.NewProvider(t, "ci")
	doc := &policy.Document{V: policy.SSOVersion, Issuers: map[statement.IssuerName]policy.Issuer{"ci": p.Issuer()},
		Machines: map[statement.Person]policy.Machine{"deploy": {Issuer: "ci"}}}
	head := statement.Head{Person: "deploy", Created: now,
		SignIn: p.MachineSignIn(statement.Hash{}, laptop, token{"iat": int64(now - 9), "auth_time": int64(now)})}
	if s, err := claims.ReadSignIn(doc, head, signtest.Public(laptop)); err != nil || s.At != now-9 {
		t.Errorf("%+v: %v", s, err)
	}
}
