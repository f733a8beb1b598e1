package rolehint

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestHintListsRolesThatGiveAccessToAccount(t *testing.T) {
	postgres := []statement.Account{"postgres"}
	anyHost := policy.Selector{Any: true}
	doc := &policy.Document{
		People: map[statement.Person]policy.PersonEntry{"alice": {}, "bob": {}, "carol": {}},
		Roles: map[statement.RoleName]policy.Role{
			"db-admin": {Accounts: postgres, Eligible: []policy.Name{"alice", "bob"},
				Hosts: policy.Selector{Labels: map[string]string{"tier": "db"}}},
			"db-sudo": {Sudo: []policy.SudoRule{{As: "postgres"}}, Eligible: []policy.Name{"bob"}, Hosts: anyHost},
			"db-test": {Accounts: postgres, Eligible: []policy.Name{"alice"},
				Hosts: policy.Selector{Names: []statement.HostName{"test1"}}},
		},
	}
	db1 := broker.Host{Name: "db1", Labels: map[string]string{"tier": "db"}}
	db2 := broker.Host{Name: "db2"}
	test1 := broker.Host{Name: "test1", Labels: map[string]string{}}
	for name, c := range map[string]struct {
		person     statement.Person
		hosts      []broker.Host
		text, hint string
	}{
		"only roles that the user is eligible for": {"alice", []broker.Host{db1},
			"role db-admin gives access to it", `pim-ssh request db-admin@db1 --why "…"`},
		"by login and by sudo, with unknown labels": {"bob", []broker.Host{db1, db2},
			"roles db-admin and db-sudo give access to it", `pim-ssh request db-admin@db1,db2 --why "…"`},
		"only roles that reach the host": {"alice", []broker.Host{test1},
			"role db-test gives access to it", `pim-ssh request db-test@test1 --why "…"`},
		"no host was named": {"alice", nil,
			"roles db-admin and db-test give access to it", `pim-ssh request db-admin@HOST --why "…"`},
		"eligible for none": {"carol", nil,
			"roles db-admin, db-sudo and db-test give access to it, but you are not eligible",
			"pim-ssh roles, or ask a steward to make you eligible"},
	} {
		got := ForAccount(doc, c.person, "postgres", c.hosts...)
		if got == nil || got.Kind != broker.Missing || got.Msg != "postgres is an account, not a role: "+c.text ||
			got.Hint != c.hint {
			t.Errorf("%s: %#v", name, got)
		}
	}
	if got := ForAccount(doc, "alice", "mysql", db1); got != nil {
		t.Errorf("an account that no role gives: %v", got)
	}
}
