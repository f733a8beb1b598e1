package readiness

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// FindForks returns a result for each sign of a policy fork, which means two different revisions with the same number.
// If it finds no fork, it returns nothing rather than a passed check, because a host that is offline may have seen one.
func FindForks(ctx context.Context, c *cli.Connection, cluster api.Cluster) (found []Result) {
	add := func(r Result) {
		r.Check = "fork"
		r.Title = "Policy fork"
		r.Essential = true
		found = append(found, r)
	}
	if cluster.Forked != 0 {
		add(missing("revision %d was signed twice, so brokers grant nothing", cluster.Forked).run("pim-ssh policy renew"))
	}
	if stopped, err := forkedHosts(ctx, c); err != nil && broker.KindOf(err) != broker.Denied {
		add(unchecked(err))
	} else if len(stopped) > 0 {
		add(missing("all grants are refused on %s", summary.Some(stopped, ", ")).
			runAt("check that the stewards signed these revisions, and copy the current hash", "pim-ssh policy log").
			runAt("as root on each host, through break-glass; it needs release 0.6.0", "pim-hostd resolve-fork HASH"))
	}
	if silent := hostview.SilentSinceRestore(ctx, c, cluster); len(silent) > 0 {
		add(missing("no contact with %s since the restore; a host that has a revision which the restore lost may be "+
			"stranded by a fork", summary.Some(silent, ", ")).
			runAt(`as each steward; if it names a fork, see "The policy has forked" in the runbooks`, "pim-ssh policy log").
			runAt("for a machine that no longer exists", "pim-ssh host remove HOST --why REASON"))
	}
	if brokers, err := c.API(ctx); err == nil && brokers.FindFork(ctx, c.Chain()) != nil {
		dir, _ := c.StateDir() // the connection was opened from it
		add(missing("this computer and the brokers are on different branches").
			runAt("if the stewards keep the brokers' branch", "rm -f "+filepath.Join(dir, "chain")+" "+filepath.Join(dir, "fork")).
			run("pim-ssh login CHAINFILE --no-sso"))
	}
	return found
}

// forkedHosts returns the hosts that report a fork.
func forkedHosts(ctx context.Context, c *cli.Connection) (names []statement.HostName, _ error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	views, err := brokers.HostStates(ctx, "")
	// Recognise a fork by the text of the host's finding. f.ID is too vague, because existing releases of pim-hostd
	// report the same ID whatever made them refuse grants.
	isFork := func(f hoststate.Finding) bool { return strings.Contains(f.What, policy.ErrFork.Error()) }
	for _, view := range views {
		if slices.ContainsFunc(view.State.Findings, isFork) {
			names = append(names, view.Host)
		}
	}
	return names, err
}
