package users

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestTheKeyMustMeetTheStrongestOfTheNewRights(t *testing.T) {
	doc := &policy.Document{Stewards: policy.Stewards{SecondFactor: policy.SecurityKey}, OperatorSecondFactor: policy.SecurityKeyTouch,
		Roles: map[statement.RoleName]policy.Role{
			"totp":     {Factors: policy.Factors{Ask: policy.TOTP}},
			"pin":      {Factors: policy.Factors{Ask: policy.SecurityKey}},
			"operator": {Admin: statement.Operator},
			firstRole:  {Approvals: policy.Approvals{None: true}},
		}}
	roles := func(names ...statement.RoleName) []statement.RoleName { return names }
	for _, c := range []struct {
		change change
		want   policy.FactorKind
	}{
		{change{roles: roles("totp")}, policy.NoFactor},
		{change{roles: roles(firstRole)}, policy.SecurityKeyTouch},
		{change{roles: roles(firstRole), approvers: []statement.Person{"dave", "bob"}}, policy.NoFactor},
		{change{roles: roles(firstRole, "pin")}, policy.SecurityKey},
		{change{roles: roles("operator")}, policy.SecurityKeyTouch},
		{change{steward: true}, policy.SecurityKey},
	} {
		if got := c.change.factor(doc); got != c.want {
			t.Errorf("%+v needs %q, want %q", c.change, got, c.want)
		}
	}
}
