package invite_test

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

func TestAMistypedNameOrLabelLeavesAHostWithoutRoles(t *testing.T) {
	doc := &policy.Document{Roles: map[statement.RoleName]policy.Role{
		"web": {Hosts: policy.Selector{Labels: map[string]string{"tier": "web"}}},
		"db":  {Hosts: policy.Selector{Names: []statement.HostName{"db1"}}},
	}}
	for _, c := range []struct {
		name    statement.HostName
		key     string
		hasRole bool
	}{{"web1", "tier", true}, {"web1", "teir", false}, {"db1", "site", true}, {"db11", "site", false}} {
		if err := invite.CheckRoles(doc, c.name, map[string]string{c.key: "web"}); (err == nil) != c.hasRole {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
