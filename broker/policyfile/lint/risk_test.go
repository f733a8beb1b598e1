package lint

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestRoleRiskIsRatedByItsMostDangerousPrivilege(t *testing.T) {
	sudo := func(as statement.Account, commands ...policy.Command) []policy.SudoRule {
		return []policy.SudoRule{{As: as, Commands: commands}}
	}
	const restart = "/usr/bin/systemctl restart nginx"
	db1 := policy.Selector{Names: []statement.HostName{"db1"}}
	web1 := policy.Selector{Names: []statement.HostName{"web1"}}
	shared := []statement.Account{"ec2-user"}
	for name, c := range map[string]struct {
		role policy.Role
		want Level
		why  string
	}{
		"root login":          {policy.Role{Accounts: []statement.Account{"root"}}, High, "a root login"},
		"a pager as root":     {policy.Role{Sudo: sudo("root", restart, "/usr/bin/less /var/log/syslog")}, High, "(less "},
		"docker":              {policy.Role{Groups: []policy.UnixGroup{"docker"}}, High, "docker"},
		"operator":            {policy.Role{Admin: statement.Operator}, High, "operator"},
		"a root role's login": {policy.Role{Hosts: db1, Accounts: shared}, High, "role other"},
		"the same, elsewhere": {policy.Role{Hosts: web1, Accounts: shared}, Medium, "ec2-user"},
		"auditor":             {policy.Role{Admin: statement.Auditor}, Medium, "audit log"},
		"an editor as a user": {policy.Role{Sudo: sudo("postgres", "/usr/bin/vi /etc/motd")}, Medium, "postgres"},
		"a group":             {policy.Role{Groups: []policy.UnixGroup{"www-data"}}, Medium, "www-data"},
		"forwarding":          {policy.Role{Permit: []policy.Permission{policy.PortForwarding}}, Medium, "port-forwarding"},
		"systemd's pager":     {policy.Role{Sudo: sudo("root", "/usr/bin/systemctl status nginx")}, Medium, "--no-pager"},
		"no pager":            {policy.Role{Sudo: sudo("root", "/usr/bin/journalctl --no-pager")}, Low, "fixed commands"},
		"a fixed command":     {policy.Role{Sudo: sudo("root", restart)}, Low, "fixed commands"},
	} {
		doc := &policy.Document{Roles: map[statement.RoleName]policy.Role{"it": c.role,
			"other": {Hosts: db1, Accounts: shared, SudoFrom: shared[0], Sudo: sudo("root", policy.All)}}}
		if got := RiskOf(doc, "it"); got.Level != c.want || !strings.Contains(got.Why, c.why) {
			t.Errorf("%s: got %+v, want %s because of %s", name, got, c.want, c.why)
		}
	}
	if got := RiskOf(&policy.Document{}, "removed"); got != (Risk{}) {
		t.Errorf("a role that the policy lacks is rated: %+v", got)
	}
}
