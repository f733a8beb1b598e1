package cli

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Scope returns the hosts of a request or grant, or without any its labels, as they are typed after ROLE@.
func Scope(hosts []statement.HostName, labels map[string]string) string {
	return List(summary.Scope(hosts, labels))
}

// HostsUnder is GrantedHosts, with the hosts that have enrolled under a grant by label since they were last fetched.
func (c *Connection) HostsUnder(ctx context.Context, g broker.Grant) []statement.HostName {
	if len(g.Hosts) == 0 {
		if _, err := c.Hosts(ctx); err != nil {
			c.Term.Warn("recently enrolled hosts may be missing: %s", Cause(err))
		}
	}
	return c.GrantedHosts(g)
}
