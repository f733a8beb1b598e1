//go:build root

package ledger_test

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
)

func TestThreat_SSOLoginWithADifferentKeyDoesNotCountAsTheGrantsHolder(t *testing.T) {
	word := func(person statement.Person, key statement.Key) broker.Grant {
		return broker.Grant{Person: person, SignIn: &policy.SignIn{Person: person, Subject: "1", Key: key}}
	}
	listed := broker.Grant{Person: "alice"}
	signedIn := word("alice", "hers")
	signedIn.SignIn.Listed = true
	for name, one := range map[string]struct {
		a, b broker.Grant
		same bool
	}{
		"a listed key, with and without a sign-in": {listed, signedIn, true},
		"the provider in a listed person's name":   {listed, word("alice", "its own"), false},
		"two users with one key":                   {word("zoe@corp", "hers"), word("yann@corp", "hers"), false},
		"two sign-ins for one key":                 {word("zoe@corp", "hers"), word("zoe@corp", "hers"), true},
		"the provider with zoe's subject":          {word("zoe@corp", "hers"), word("zoe@corp", "its own"), false},
	} {
		if ledger.SameHolder(one.a, one.b) != one.same || ledger.SameHolder(one.b, one.a) != one.same {
			t.Errorf("%s: want %v", name, one.same)
		}
	}
}
