package invitation

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestUsersNewComputerNeedsASecurityKeyIfTheirRightsRequireOne(t *testing.T) {
	key, err := statement.KeyOf(signtest.SecurityEd25519("any").PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	withKey := policy.PersonEntry{Keys: []statement.Key{key}}
	doc := &policy.Document{
		People: map[statement.Person]policy.PersonEntry{"steward": {}, "operator": {}, "on-call": {}, "plain": {},
			"requester": withKey, "approver": withKey, "other": withKey},
		Stewards:             policy.Stewards{People: []statement.Person{"steward"}, SecondFactor: policy.SecurityKey},
		Operators:            []statement.Person{"operator"},
		OperatorSecondFactor: policy.SecurityKeyTouch,
		Roles: map[statement.RoleName]policy.Role{
			"operator": {Admin: statement.Operator, Eligible: []policy.Name{"on-call"}},
			"guarded": {Eligible: []policy.Name{"requester", "plain"}, Approvals: policy.Approvals{Count: 1, From: []policy.Name{"approver"}},
				Factors: policy.Factors{Ask: policy.SecurityKeyTouch, Approve: policy.SecurityKey}},
		},
	}
	for user, want := range map[statement.Person]policy.FactorKind{
		"steward":   policy.SecurityKey,
		"operator":  policy.SecurityKeyTouch,
		"on-call":   policy.SecurityKeyTouch,
		"requester": policy.SecurityKeyTouch,
		"approver":  policy.SecurityKey,
		"plain":     policy.NoFactor,
		"other":     policy.NoFactor,
	} {
		for _, purpose := range []purpose{secondComputer, lostComputer} {
			if got := (change{user: user, purpose: purpose}).requiredMFA(doc); got != want {
				t.Errorf("%s, %s: needs %q, want %q", user, purpose, got, want)
			}
		}
	}
}

func TestInvitedUsersKeyMustMeetStrictestMFAOfNewRights(t *testing.T) {
	doc := &policy.Document{Stewards: policy.Stewards{SecondFactor: policy.SecurityKey}, OperatorSecondFactor: policy.SecurityKeyTouch,
		Roles: map[statement.RoleName]policy.Role{
			"totp":     {Factors: policy.Factors{Ask: policy.TOTP}},
			"pin":      {Factors: policy.Factors{Ask: policy.SecurityKey}},
			"operator": {Admin: statement.Operator},
			"grouped": {Eligible: []policy.Name{"dba"}, Approvals: policy.Approvals{Count: 1, From: []policy.Name{"leads"}},
				Factors: policy.Factors{Ask: policy.SecurityKeyTouch, Approve: policy.SecurityKey}},
			firstRole: {Approvals: policy.Approvals{None: true}},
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
		{change{groups: []string{"dba"}}, policy.SecurityKeyTouch},
		{change{groups: []string{"leads"}}, policy.SecurityKey},
		{change{groups: []string{"other"}}, policy.NoFactor},
		{change{steward: true}, policy.SecurityKey},
	} {
		if got := c.change.requiredMFA(doc); got != c.want {
			t.Errorf("%+v needs %q, want %q", c.change, got, c.want)
		}
	}
}
