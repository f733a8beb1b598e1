package policy

import (
	"slices"
	"testing"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

func TestSameSubjectIsADifferentUserAtAnotherProviderOrAsAWorkload(t *testing.T) {
	user := &SignIn{Issuer: "corp", Subject: "17"}
	job := &SignIn{Issuer: "corp", Subject: "17", Machine: true}
	if user.SameSubject(job) || job.SameSubject(user) || user.SameSubject(&SignIn{Issuer: "other", Subject: "17"}) {
		t.Error("two identities count as one user")
	}
}

func TestSSOLoginGivesEligibilityOnlyToItsUserAndGroups(t *testing.T) {
	d := withEverySection()
	zoe := &SignIn{Person: "zoe@corp", Groups: []Name{"corp:analysts"}}
	if view := d.As(zoe); !view.Eligible("zoe@corp", "reports") || view.Eligible("alice", "reports") {
		t.Error("want zoe to be eligible, and not alice")
	}
	if got := zoe.Among([]Name{"corp:analysts", "corp:leads"}).Groups; !slices.Equal(got, zoe.Groups) {
		t.Errorf("zoe is in %v", got)
	}
}

// Check reports such a policy, and its messages must not depend on the order of a map.
func TestDuplicateKeyOrSubjectResolvesToAlphabeticallyFirstUser(t *testing.T) {
	d := withEverySection()
	for name := range d.People {
		d.People[name] = PersonEntry{Keys: keys("shared"), Subjects: map[statement.IssuerName]string{"corp": "17"}}
	}
	for range 50 {
		ofKey, _ := d.indexed().KeyOwner(keys("shared")[0])
		if ofSubject, _ := d.SubjectOwner("corp", "17"); ofKey != "alice" || ofSubject != "alice" {
			t.Fatalf("the key belongs to %q, and the subject to %q", ofKey, ofSubject)
		}
	}
}

func TestOnlyAnAccountClaimGivesSSOUsersAccounts(t *testing.T) {
	for _, claim := range []string{"", "login"} {
		d := Document{Issuers: map[statement.IssuerName]Issuer{"corp": {Account: claim}}}
		if d.HasDirectoryAccounts() != (claim != "") {
			t.Errorf("wrong with the claim %q", claim)
		}
	}
}

func TestRiskReportForRoleSaysWhatACompromisedProviderCouldDo(t *testing.T) {
	group := []Name{"corp:dba"}
	bob := []Name{"bob"}
	for name, c := range map[string]struct {
		role Role
		want Exposure
	}{
		"it only shows the approvers' MFA":  {Role{Factors: Factors{Approve: SignInFactor}}, Exposure{}},
		"it only shows the requesters' MFA": {Role{Factors: Factors{Ask: SignInFactor}}, Exposure{}},
		"a listed user is preapproved":      {Role{Eligible: group, Active: []Eligibility{{Who: "bob"}}}, Exposure{Asks: true}},
		"requesters need a security key":    {Role{Eligible: group, Factors: Factors{Ask: SecurityKey}}, Exposure{}},
		"a listed user is the fallback":     {Role{Eligible: group, Fallback: []Fallback{{60, bob}}}, Exposure{Asks: true}},
		"approvers need a security key": {Role{Approvals: Approvals{From: group}, Factors: Factors{Approve: SecurityKey}},
			Exposure{}},
	} {
		d := Document{Roles: map[statement.RoleName]Role{"root": c.role},
			Issuers: map[statement.IssuerName]Issuer{"corp": {SecondFactor: map[string][]string{"amr": {"mfa"}}}}}
		if got, depends := d.Exposure("root")["corp"]; !depends || got != c.want {
			t.Errorf("%s: %+v; depends on it: %v", name, got, depends)
		}
	}
}

func TestProviderWithoutMFASupportIsNotReportedAsARiskToRolesMFA(t *testing.T) {
	d := withEveryField()
	changeRole(&d, "root", func(r *Role) { r.Factors.Ask = SignInFactor })
	if got := d.Exposure("root"); len(got) != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestTheSubjectIdentifiesAnSSOUser(t *testing.T) {
	zoe := &SignIn{Person: "zoe@corp", Issuer: "corp", Subject: "17"}
	for name, c := range map[string]struct {
		other *SignIn
		want  bool
	}{
		"another name":    {&SignIn{Person: "zed@corp", Issuer: "corp", Subject: "17"}, true},
		"another subject": {&SignIn{Person: "zoe@corp", Issuer: "corp", Subject: "18"}, false},
		"no SSO login":    {nil, false},
	} {
		if zoe.SameSubject(c.other) != c.want || c.other.SameSubject(zoe) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

func TestFilteringGroupsOfNilSSOLoginReturnsNil(t *testing.T) {
	var none *SignIn
	if got := none.Among([]Name{"corp:dba"}); got != nil {
		t.Errorf("got %+v", got)
	}
}

func TestThreat_AProviderCannotImpersonateAStewardOrAnOperator(t *testing.T) {
	c := genesis(t, example(), "dave")
	for _, isListed := range []bool{true, false} {
		view := c.As(&SignIn{Person: "dave", Listed: isListed}).Current()
		if view.Steward("dave") != isListed || view.Operator("dave") != isListed {
			t.Errorf("listed key: %v; steward: %v; operator: %v", isListed, view.Steward("dave"), view.Operator("dave"))
		}
	}
}

func TestAWorkloadIsEligibleWithoutAListedKey(t *testing.T) {
	d := withEverySection()
	changeRole(&d, "reports", func(r *Role) { r.Eligible = []Name{"ci"} })
	if !d.As(&SignIn{Person: "ci", Machine: true}).Eligible("ci", "reports") {
		t.Error("ci is not eligible")
	}
}

func TestAProvidersKeysComeOnlyFromItsOwnSource(t *testing.T) {
	const url = "https://corp.example/keys"
	inline := []idtoken.Key{{ID: "inline"}}
	fetched := []idtoken.Key{{ID: "fetched"}}
	chain := Chain{}.WithKeys([]KeySet{{From: KeySource{URL: url}, Keys: fetched}})
	for name, c := range map[string]struct {
		issuer Issuer
		want   []idtoken.Key
	}{
		"inline keys":  {Issuer{Keys: inline}, inline},
		"the same URL": {Issuer{KeysURL: url}, fetched},
		"another URL":  {Issuer{KeysURL: url + "2"}, nil},
		"another CA":   {Issuer{KeysURL: url, CA: "other"}, nil},
	} {
		if got := chain.KeysOf(c.issuer); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
