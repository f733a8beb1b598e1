package policy

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/statement"
)

func TestHostSelectorMatchesOnlyExactNamesOrAllLabels(t *testing.T) {
	db := map[string]string{"tier": "db", "site": "zrh"}
	for what, test := range map[string]struct {
		selector Selector
		want     bool
	}{
		"zero selects nothing":        {Selector{}, false},
		"empty names select nothing":  {Selector{Names: []statement.HostName{}}, false},
		"empty labels select nothing": {Selector{Labels: map[string]string{}}, false},
		"any":                         {Selector{Any: true}, true},
		"its name":                    {Selector{Names: []statement.HostName{"db1", "web1"}}, true},
		"another name":                {Selector{Names: []statement.HostName{"db10"}}, false},
		"its label":                   {Selector{Labels: map[string]string{"tier": "db"}}, true},
		"all of its labels": {Selector{Labels: map[string]string{"tier": "db", "site": "zrh"}},
			true},
		"another value": {Selector{Labels: map[string]string{"tier": "web"}}, false},
		"one label of two": {Selector{Labels: map[string]string{"tier": "db", "rack": "4"}},
			false},
		"a label it lacks, with no value": {Selector{Labels: map[string]string{"rack": ""}}, false},
		"its name but not its label": {Selector{Names: []statement.HostName{"db1"},
			Labels: map[string]string{"tier": "web"}}, false},
		"a star is a name and no host's name":    {Selector{Names: []statement.HostName{"*"}}, false},
		"a value that is a prefix of the host's": {Selector{Labels: map[string]string{"tier": "d"}}, false},
	} {
		t.Run(what, func(t *testing.T) {
			if got := test.selector.Selects("db1", db); got != test.want {
				t.Errorf("got %v", got)
			}
		})
	}
	if (Selector{Labels: map[string]string{"tier": "db"}}).Selects("db1", nil) {
		t.Error("a host without labels was selected by label")
	}
}

func TestPolicyLookupsFindGroupMembersApproversAdminsAndKeyOwners(t *testing.T) {
	doc := example()
	got := map[string]any{
		"members":              doc.Members([]Name{"bob", "approvers", "alice", "nobody"}),
		"approvers of root":    doc.Approvers("root"),
		"approvers of web":     doc.Approvers("web-deploy"),
		"approvers of nothing": doc.Approvers("nothing"),
		"eligible": []bool{doc.Eligible("bob", "root"), doc.Eligible("erin", "db-admin"),
			doc.Eligible("bob", "db-admin"), doc.Eligible("mallory", "root"), doc.Eligible("alice", "nothing")},
		"offices": []bool{doc.Steward("dave"), doc.Operator("dave"), doc.Auditor("frank"),
			doc.Steward("alice"), doc.Operator("frank"), doc.Auditor("dave")},
		"grant-only on db":     doc.GrantOnlyAccounts("db1", map[string]string{"tier": "db"}),
		"grant-only elsewhere": doc.GrantOnlyAccounts("desk", nil),
		"CA keys":              doc.CAKeys(),
		"holds": []bool{doc.HoldsKey("bob", key("bob")), doc.HoldsKey("bob", key("alice")),
			doc.HoldsKey("nobody", key("bob")), doc.HoldsKey("bob", "")},
	}
	want := map[string]any{
		"members":              []statement.Person{"alice", "bob", "carol", "gwen"},
		"approvers of root":    []statement.Person{"bob", "carol", "gwen"},
		"approvers of web":     []statement.Person(nil),
		"approvers of nothing": []statement.Person(nil),
		"eligible":             []bool{true, true, false, false, false},
		"offices":              []bool{true, true, true, false, false, false},
		"grant-only on db":     []statement.Account{"postgres", "root"},
		"grant-only elsewhere": []statement.Account{"root"},
		"CA keys":              []statement.Key{key("b1-ca")},
		"holds":                []bool{true, false, false, false},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	if owner, held := doc.KeyOwner(key("bob")); owner != "bob" || !held {
		t.Errorf("bob's key belongs to %q", owner)
	}
	if owner, held := doc.KeyOwner(key("b1")); held {
		t.Errorf("a broker's key belongs to %q", owner)
	}
}

func TestOverlapCheckDetectsSelectorsThatCouldMatchSameHost(t *testing.T) {
	db2 := Selector{Names: []statement.HostName{"db2"}}
	anyHost := Selector{Any: true}
	label := func(name, value string) Selector { return Selector{Labels: map[string]string{name: value}} }
	for _, c := range []struct {
		a, b Selector
		want bool
	}{
		{*onlyDB1, anyHost, true}, {*onlyDB1, *onlyDB1, true}, {*onlyDB1, db2, false}, {db2, label("tier", "db"), false},
		{label("tier", "db"), label("site", "a"), true},
	} {
		if c.a.MayOverlap(c.b) != c.want || c.b.MayOverlap(c.a) != c.want {
			t.Errorf("%s and %s: want %v", c.a.Describe(), c.b.Describe(), c.want)
		}
	}
}

func TestRolesThatGiveAnAccountIncludeThoseThatGiveItThroughSudo(t *testing.T) {
	d := example()
	for account, want := range map[statement.Account][]statement.RoleName{"root": {"db-admin", "root"}, "nobody": nil} {
		if got := d.RolesGiving(account, Selector{Any: true}); !slices.Equal(got, want) {
			t.Errorf("%s is given by %v, want %v", account, got, want)
		}
	}
}

func TestDecodingRefusesInvalidNames(t *testing.T) {
	custodian := CustodianName("safe")
	group := UnixGroup("adm")
	if custodian.UnmarshalText([]byte("Safe")) == nil || group.UnmarshalText([]byte("Adm")) == nil ||
		custodian != "safe" || group != "adm" {
		t.Errorf("a name in capitals is accepted, or changes the value: %q, %q", custodian, group)
	}
}

func TestAUserCannotClaimAnotherUsersKey(t *testing.T) {
	d := example()
	for owner, want := range map[string]bool{"alice": true, "stranger": true, "bob": false} {
		if err := CheckKeyOwner(&d, "alice", key(owner)); (err == nil) != want {
			t.Errorf("alice with the key of %s: %v", owner, err)
		}
	}
}
