package cli

import (
	"context"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Scope returns where a request or grant applies: its hosts, or without any its labels.
func Scope(hosts []statement.HostName, labels map[string]string) string {
	return List(summary.Where(hosts, labels))
}

// RoleAndScope returns what follows "pim-ssh request": ROLE@SCOPE, or only the role if it is an admin role.
func RoleAndScope(role statement.RoleName, hosts []statement.HostName, labels map[string]string) string {
	return strings.TrimSuffix(string(role)+"@"+List(summary.Scope(hosts, labels)), "@")
}

// HostsUnder is GrantedHosts, with the hosts that have enrolled under a grant by label since they were last fetched.
func (c *Connection) HostsUnder(ctx context.Context, g broker.Grant) []statement.HostName {
	if g.HasOpenHosts() {
		if _, err := c.Hosts(ctx); err != nil {
			c.Term.Warn("recently enrolled hosts may be missing: %s", Cause(err))
		}
	}
	return c.GrantedHosts(g)
}
