package policyfile

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestPolicyChangeListsAccountsThatNewlyRequireGrant(t *testing.T) {
	db := policy.Selector{Labels: map[string]string{"tier": "db"}}
	named := func(names ...statement.HostName) policy.Selector { return policy.Selector{Names: names} }
	document := func(hosts policy.Selector, as statement.Account) *policy.Document {
		return &policy.Document{People: map[statement.Person]policy.PersonEntry{"alice": {}},
			Roles: map[statement.RoleName]policy.Role{"ops": {Hosts: hosts, Sudo: []policy.SudoRule{{As: as}}}}}
	}
	for sentence, c := range map[string]struct {
		old, new *policy.Document
		want     string
	}{
		"the first policy": {nil, document(db, "shop"), ""},
		"no change":        {document(db, "shop"), document(db, "shop"), ""},
		"fewer hosts":      {document(policy.Selector{Any: true}, "shop"), document(db, "shop"), ""},
		"fewer names":      {document(named("a", "b"), "shop"), document(named("b"), "shop"), ""},
		"another account": {document(db, "root"), document(db, "shop"),
			"shop becomes grant-only on hosts with tier=db"},
		"more names": {document(named("a"), "shop"), document(named("a", "b"), "shop"),
			"shop becomes grant-only on the hosts a, b"},
		"labels for names": {document(named("a"), "shop"), document(db, "shop"),
			"shop becomes grant-only on hosts with tier=db"},
	} {
		if got := append(NewlyGrantOnly(c.old, c.new), ""); got[0] != c.want {
			t.Errorf("%s: %q", sentence, got)
		}
	}
}
