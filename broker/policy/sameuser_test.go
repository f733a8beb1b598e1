package policy_test

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestListedAndSSONamesThatMayBelongToOneUserAreRecognised(t *testing.T) {
	doc := policy.Document{Issuers: map[statement.IssuerName]policy.Issuer{"corp": {}, "partner": {}},
		Machines: map[statement.Person]policy.Machine{"deploy": {}},
		People: map[statement.Person]policy.PersonEntry{
			"bob": {Account: "Robert", Subjects: map[statement.IssuerName]string{"corp": "1"}}}}
	for pair, want := range map[[2]statement.Person]bool{
		{"bob", "bob"}:                     true,
		{"bob", "robert"}:                  false,
		{"bob", "bob@corp"}:                true,
		{"bob", "robert@example.org@corp"}: true,
		{"bob", "corp%5cbob@corp"}:         true,
		{"bob", "zoe@corp"}:                false,
		{"bob", "zoe@partner"}:             true, // the policy does not say who bob is there
		{"custodian", "custodian@corp"}:    true,
		{"custodian", "zoe@corp"}:          false,
		{"deploy", "deploy@corp"}:          false,
		{"zoe@corp", "zoe@partner"}:        true,
		{"zoe@corp", "yann@partner"}:       false,
		{"zoe@a@corp", "zoe@b@corp"}:       false,
	} {
		a := pair[0]
		b := pair[1]
		doc.V = policy.SSOVersion
		if doc.MayBeSameUser(a, b) != want || doc.MayBeSameUser(b, a) != want {
			t.Errorf("%v: want %v", pair, want)
		}
		doc.V--
		if doc.MayBeSameUser(a, b) != (a == b) || doc.Namesakes(b) != nil {
			t.Errorf("%v: the rule of an older version has changed", pair)
		}
	}
}

func TestAccountNamedInPolicyCountsAsTakenRegardlessOfCase(t *testing.T) {
	doc := policy.Document{Issuers: map[statement.IssuerName]policy.Issuer{"corp": {}},
		People: map[statement.Person]policy.PersonEntry{"bob": {Account: "Robert"}, "hr-hook": {}}}
	for account, want := range map[statement.Account]bool{"root": true, "ROBERT": true, "zoe": false, "": false} {
		if doc.AccountIsTaken(account) != want {
			t.Errorf("%q: want %v", account, want)
		}
	}
}

func TestSearchForUsersWithSameNameFindsNoneForNonSSOUser(t *testing.T) {
	doc := policy.Document{V: policy.SSOVersion}
	if got := doc.Namesakes("bob"); got != nil {
		t.Errorf("got %v", got)
	}
}
