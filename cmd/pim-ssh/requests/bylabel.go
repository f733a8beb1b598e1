package requests

import (
	"context"
	"fmt"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file has what differs for a request that names labels in place of hosts.

// reachedByLabel returns the enrolled hosts that a request by label covers now.
func reachedByLabel(r statement.Request, role policy.Role, hosts map[statement.HostName]client.Host) []statement.HostName {
	if len(r.Labels) == 0 {
		return nil
	}
	names, _ := roleScope{Labels: r.Labels}.Expand(r.Role, role, hosts) // it fails only for none
	return names
}

// hostsLines shows where a request would work. Whoever approves labels must know that they approve hosts to come.
func hostsLines(ctx context.Context, c *cli.Connection, r client.Request) []string {
	if len(r.Labels) == 0 {
		return cli.Strings(r.Hosts)
	}
	lines := []string{"EVERY host of the role with " + cli.Scope(nil, r.Labels) + ",",
		"with no limit, including hosts that enrol during the window"}
	switch now, err := requestedHosts(ctx, c, r); {
	case err != nil:
		return append(lines, "cannot list the hosts that match now: "+err.Error())
	case len(now) == 0:
		return append(lines, "no host has these labels now")
	default:
		return append(lines, fmt.Sprintf("%s now: %s", cli.Count(len(now), "host"), summary.Some(now, ", ")))
	}
}

// warnOfUnmatchedLabels does not refuse: the hosts may be about to enrol.
func warnOfUnmatchedLabels(c *cli.Connection, r statement.Request, hosts map[statement.HostName]client.Host) {
	if len(r.Labels) > 0 && len(reachedByLabel(r, c.Policy().Roles[r.Role], hosts)) == 0 {
		c.Term.Warn("no host of role %s currently has %s; unless you expect one to enrol, check the spelling with: "+
			"pim-ssh host list", r.Role,
			cli.Scope(nil, r.Labels))
	}
}

// requestedHosts returns the hosts to which an approver can narrow a request.
func requestedHosts(ctx context.Context, c *cli.Connection, r client.Request) ([]statement.HostName, error) {
	if len(r.Labels) == 0 {
		return r.Hosts, nil
	}
	enrolled, err := c.Hosts(ctx)
	return reachedByLabel(r.Request, r.Under.Roles[r.Role], enrolled), err
}
