package requestview

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Reached returns the names of the hosts that a role reaches, sorted.
func Reached(role policy.Role, hosts map[statement.HostName]client.Host) []statement.HostName {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(hosts)), func(name statement.HostName) bool {
		return !role.Hosts.Selects(name, hosts[name].Token.Labels)
	})
}

// ReachedByLabel returns the enrolled hosts that a request by label covers now.
func ReachedByLabel(r statement.Request, role policy.Role, hosts map[statement.HostName]client.Host) []statement.HostName {
	if len(r.Labels) == 0 {
		return nil
	}
	wanted := policy.Selector{Labels: r.Labels}
	return slices.DeleteFunc(Reached(role, hosts), func(name statement.HostName) bool {
		return !wanted.Selects(name, hosts[name].Token.Labels)
	})
}

// RequestedHosts returns the hosts to which an approver can narrow a request.
func RequestedHosts(ctx context.Context, c *cli.Connection, r client.Request) ([]statement.HostName, error) {
	if len(r.Labels) == 0 {
		return r.Hosts, nil
	}
	enrolled, err := c.Hosts(ctx)
	return ReachedByLabel(r.Request, r.Under.Roles[r.Role], enrolled), err
}

// HostsLines shows where a request would work. Whoever approves labels must know that they approve hosts to come.
func HostsLines(ctx context.Context, c *cli.Connection, r client.Request) []string {
	if len(r.Labels) == 0 {
		return cli.Strings(r.Hosts)
	}
	lines := []string{"EVERY host of the role with " + cli.Scope(nil, r.Labels) + ",",
		"with no limit, including hosts that enrol during the window"}
	switch now, err := RequestedHosts(ctx, c, r); {
	case err != nil:
		return append(lines, "cannot list the hosts that match now: "+err.Error())
	case len(now) == 0:
		return append(lines, "no host has these labels now")
	default:
		return append(lines, fmt.Sprintf("%s now: %s", cli.Count(len(now), "host"), summary.Some(now, ", ")))
	}
}
