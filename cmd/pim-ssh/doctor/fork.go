package doctor

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// findForks returns a result if brokers or hosts have stopped because of a policy fork, which means two different
// revisions with the same number. If it finds no fork, it returns nothing rather than a passed check, because a host
// that is offline may have seen one.
func findForks(ctx context.Context, c *cli.Connection, cluster api.Cluster) (found []Result) {
	add := func(r Result) {
		r.Check = "fork"
		r.Title = "Policy fork"
		found = append(found, r)
	}
	if cluster.Forked != 0 {
		add(missing("revision %d was signed twice, so brokers grant nothing", cluster.Forked).run("pim-ssh policy renew"))
	}
	if stopped := forkedHosts(ctx, c); len(stopped) > 0 {
		add(missing("all grants are refused on %s", summary.Some(stopped, ", ")).
			runAt("check that the stewards signed these revisions, and copy the current hash", "pim-ssh policy log").
			runAt("as root on each host, through break-glass; it needs release 0.6.0", "pim-hostd resolve-fork HASH"))
	}
	return found
}

// forkedHosts returns the hosts that report a fork, or nil if the user may not see host states.
func forkedHosts(ctx context.Context, c *cli.Connection) (names []statement.HostName) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil
	}
	views, _ := brokers.HostStates(ctx, "") // Ignore the error: checkCluster already reports unavailable brokers.
	// Recognise a fork by the text of the host's finding. f.ID is too vague, because existing releases of pim-hostd
	// report the same ID whatever made them refuse grants.
	isFork := func(f hoststate.Finding) bool { return strings.Contains(f.What, policy.ErrFork.Error()) }
	for _, view := range views {
		if slices.ContainsFunc(view.State.Findings, isFork) {
			names = append(names, view.Host)
		}
	}
	return names
}
