package policy

import (
	"slices"
	"testing"

	"pim-ssh/broker/statement"
)

func TestOnlyUsersOfOneProviderShareASubject(t *testing.T) {
	user := &SignIn{Issuer: "corp", Subject: "17"}
	job := &SignIn{Issuer: "corp", Subject: "17", Machine: true}
	if user.SameSubject(job) || job.SameSubject(user) || user.SameSubject(&SignIn{Issuer: "other", Subject: "17"}) {
		t.Error("two identities count as one user")
	}
}

func TestASignInSpeaksOnlyForItsUserAndGroups(t *testing.T) {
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
func TestASharedKeyOrSubjectBelongsToTheFirstName(t *testing.T) {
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

func TestWhatACompromisedProviderCanDoToARole(t *testing.T) {
	group := []Name{"corp:dba"}
	bob := []Name{"bob"}
	for name, c := range map[string]struct {
		role Role
		want Exposure
	}{
		"it only shows the approvers' MFA": {Role{Factors: Factors{Approve: SignInFactor}}, Exposure{}},
		"requesters need a security key":   {Role{Eligible: group, Factors: Factors{Ask: SecurityKey}}, Exposure{}},
		"a listed user is the fallback":    {Role{Eligible: group, Fallback: []Fallback{{60, bob}}}, Exposure{Asks: true}},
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
