package policy

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestInvalidAdminRolesAreRefused(t *testing.T) {
	for want, change := range map[string]func(*Role){
		"expected operator or auditor":      func(r *Role) { r.Admin = "steward" },
		"hosts: does not apply":             func(r *Role) { r.Hosts.Any = true },
		"accounts: does not apply":          func(r *Role) { r.Accounts = []statement.Account{"root"} },
		"sudo: does not apply":              func(r *Role) { r.Sudo = []SudoRule{{"root", []Command{All}}} },
		"own_account: does not apply":       func(r *Role) { r.OwnAccount = OwnAccountCreate },
		"by_label: does not apply":          func(r *Role) { r.ByLabel = true },
		"cannot have dates":                 func(r *Role) { r.Dated = []Eligibility{{Who: "erin", Until: christmas}} },
		"cannot be limited to hosts":        func(r *Role) { r.Active = []Eligibility{{Who: "erin", Hosts: onlyDB1}} },
		"corp:dba: cannot be an operator":   func(r *Role) { r.Eligible = []Name{"corp:dba"} },
		"corp:night: cannot be an operator": func(r *Role) { r.Active = []Eligibility{{Who: "corp:night"}} },
	} {
		d := withEveryField()
		changeRole(&d, "operator", change)
		if err := d.Check(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestPermanentAdminsMayBeOmittedOnlyIfMatchingAdminRoleExists(t *testing.T) {
	d := withEveryField()
	d.Operators = nil
	if d.Check() != nil {
		t.Error(d.Check())
	}
	d.Auditors = nil
	if !strings.Contains(fmt.Sprint(d.Check()), "auditors: names no user") {
		t.Errorf("without any auditor: %v", d.Check())
	}
}

func TestAdminRoleAppliesOnlyWhileUserHoldsItAndIsEligible(t *testing.T) {
	d := withEveryField()
	held := d.Holding("alice", statement.Operator, statement.Auditor)
	switch {
	case d.Operator("alice") || !d.MayBe(statement.Operator, "alice") || !held.Operator("alice"):
		t.Error("alice must be an operator exactly while she holds the role")
	case held.Auditor("alice") || d.AssumingWindows("erin").Operator("erin"):
		t.Error("a window counts without eligibility")
	case held.As(&SignIn{Person: "alice", Issuer: "corp"}).MayBe(statement.Operator, "alice"):
		t.Error("an identity provider can act as alice")
	}
}

func TestAdminGrantGivesOneAdminRoleToItsHolderAndNobodyElse(t *testing.T) {
	d := withEverySection()
	d.AuditorGroups = []Name{"corp:audit"}
	changeRole(&d, "operator", func(r *Role) { r.Eligible = []Name{"alice", "erin"} })
	d.Roles["emergency"] = d.Roles["operator"]
	changeRole(&d, "emergency", func(r *Role) {
		r.Emergency = true
		r.PlainKey = true
	})
	chain := genesis(t, d, "dave")
	held := chain.Holding("alice", statement.Operator).Current()
	zoe := d.As(&SignIn{Person: "zoe@corp",
		Groups: d.AuditorGroups})
	if !held.Operator("alice") || held.Operator("erin") || d.Holding("alice", statement.Auditor).Operator("alice") {
		t.Error("want only alice to be an operator, and only in an operator's window")
	}
	if !held.Holding("erin").Operator("alice") {
		t.Error("holding no role changes the document")
	}
	if !zoe.MayBe(statement.Auditor, "zoe@corp") || zoe.Operator("zoe@corp") {
		t.Error("want a member of an auditors' SSO group to be an auditor only")
	}
	if name, _ := d.AdminRoleFor("alice", "", statement.Operator); name != "operator" {
		t.Errorf("alice's role is %s, want the one that is not for emergencies", name)
	}
}
