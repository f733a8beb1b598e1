package requestview

import (
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Reached returns the sorted names of those of the given hosts that the role gives access to.
func Reached(role policy.Role, hosts map[statement.HostName]client.Host) []statement.HostName {
	return slices.DeleteFunc(lists.SortedKeys(hosts), func(name statement.HostName) bool {
		return !role.Hosts.Selects(name, hosts[name].Token.Labels)
	})
}

// HostsFilter restricts the given filter to the hosts of request r. If r selects hosts by label, those are the role's
// hosts that currently have the labels.
func HostsFilter(r client.Request, filter api.HostFilter) api.HostFilter {
	filter = filter.Within(policy.Selector{Names: r.Hosts, Labels: r.Labels})
	if len(r.Labels) == 0 {
		return filter
	}
	return filter.Within(r.Under.Roles[r.Role].Hosts)
}

// SomeHosts formats the hosts as a short list. If there are many, it names the first few and adds "and N more".
func SomeHosts(found client.FoundHosts) string {
	names := lists.SortedKeys(found.Hosts)
	if found.Omitted == 0 {
		return summary.Some(names, ", ")
	}
	first := names[:min(len(names), cli.FewHosts)]
	return fmt.Sprintf("%s and %d more (counted by the brokers)", text.Join(first, ", "), len(names)-len(first)+found.Omitted)
}

// hostsField shows where a request would work.
func hostsField(ctx context.Context, c *cli.Connection, r client.Request) term.Field {
	if len(r.Labels) == 0 {
		return term.Field{Label: "hosts", InSummary: true, Join: ", ", Lines: text.Strings(r.Hosts)}
	}
	isNarrowed := r.Grant != nil && len(r.Grant.Hosts) > 0
	return term.Field{Label: "hosts", InSummary: isNarrowed, Lines: labelLines(ctx, c, r)}
}

// labelLines describes a request that selects hosts by label. Approvers must see that it also covers hosts that enrol
// later.
func labelLines(ctx context.Context, c *cli.Connection, r client.Request) []string {
	lines := []string{"EVERY host of the role with " + cli.Scope(nil, r.Labels) + ",",
		"with no limit, including hosts that enrol during the window"}
	switch now, err := c.FindHosts(ctx, HostsFilter(r, api.HostFilter{Limit: cli.FewHosts})); {
	case err != nil:
		return append(lines, "cannot list the hosts that match now: "+err.Error())
	case len(now.Hosts)+now.Omitted == 0:
		return append(lines, "no host has these labels now")
	default:
		return append(lines, fmt.Sprintf("%s now: %s", text.Count(len(now.Hosts)+now.Omitted, "host"), SomeHosts(now)))
	}
}
