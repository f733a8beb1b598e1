package broker_test

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestListedUserNeedsAListedKeyToLogInToTheirPersonalAccount(t *testing.T) {
	c := newCompany(t, func(r *policy.Role, _ *policy.Document) { r.OwnAccount = policy.OwnAccountOpen })
	c.logIn("zoe@corp", "zoe", nil)
	for person, account := range map[statement.Person]statement.Account{"alice": "alice", "zoe@corp": "zoe"} {
		g := c.prove(c.dossier(person, "bob"))
		if want := []statement.Account{"postgres", account}; !slices.Equal(g.Logins(), want) || g.OpensOwn("erin") || g.OpensOwn("") {
			t.Errorf("%s logs in as %v, want %v", person, g.Logins(), want)
		}
	}
	c.logIn("alice", "alice", nil) // with a key that the policy does not list
	c.wantRefused(c.dossier("alice", "bob"), "own-account-unlisted-key")
}

// No valid policy lets a CI job request such a role, so this check is the second of two.
func TestIdentityWithoutAnAccountGetsNoLoginToAPersonalAccount(t *testing.T) {
	doc := &policy.Document{Roles: map[statement.RoleName]policy.Role{
		"shell": {Eligible: []policy.Name{"deploy"}, OwnAccount: policy.OwnAccountOpen}}}
	r := broker.SignedRequest{SignedIn: &policy.SignIn{Person: "deploy", Machine: true}}
	r.Person = "deploy"
	r.Role = "shell"
	if _, err := broker.CheckEligible(doc, r); codeOf(err) != "own-account-none" {
		t.Errorf("got %v", err)
	}
	if (broker.Grant{OwnAccount: policy.OwnAccountOpen}).OpensOwn("") {
		t.Error("a grant without an account opens the empty one")
	}
}

func TestLoginToPersonalAccountIsDeniedUnlessRoleAllowsIt(t *testing.T) {
	c := newCompany(t, nil)
	if g := c.prove(c.dossier("alice", "bob")); g.OpensOwn("alice") || !slices.Equal(g.Logins(), g.Accounts) {
		t.Errorf("alice logs in as %v", g.Logins())
	}
}
