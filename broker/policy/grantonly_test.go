package policy

import (
	"testing"

	"pim-ssh/broker/statement"
)

func TestNewlyGrantOnly(t *testing.T) {
	db := Selector{Labels: map[string]string{"tier": "db"}}
	named := func(names ...statement.HostName) Selector { return Selector{Names: names} }
	document := func(hosts Selector, as statement.Account) *Document {
		return &Document{People: map[statement.Person]PersonEntry{"alice": {}},
			Roles: map[statement.RoleName]Role{"ops": {Hosts: hosts, Sudo: []SudoRule{{As: as}}}}}
	}
	for sentence, c := range map[string]struct {
		old, new *Document
		want     string
	}{
		"the first policy": {nil, document(db, "shop"), ""},
		"no change":        {document(db, "shop"), document(db, "shop"), ""},
		"fewer hosts":      {document(Selector{Any: true}, "shop"), document(db, "shop"), ""},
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
