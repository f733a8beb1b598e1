package requestflow

import (
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// warnOfOtherGrants warns about the grants that a user still has on the same hosts after a revocation, and returns
// their IDs.
func warnOfOtherGrants(ctx context.Context, c *cli.Connection, user statement.Person, hosts []statement.HostName) (ids []broker.GrantID) {
	ctx, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	others, err := c.UnverifiedGrants(ctx)
	if err != nil {
		c.Term.Warn("cannot check whether %s has other grants: %s", user, cli.Cause(err))
	}
	others = slices.DeleteFunc(others, func(g api.GrantView) bool { return g.Person != user || !mayShareHost(g.Hosts, hosts) })
	for _, g := range others {
		ids = append(ids, g.ID)
	}

	for _, g := range others[:min(len(others), requestview.MaxWarnings)] {
		granted := summary.Granted(g.Role, summary.Body[statement.Request](g.Dossier.Request).Command.Account)
		c.Term.Warn("%s still has %s on %s until %s; to end it: pim-ssh revoke %s", user, granted,
			cli.ShortScope(g.Hosts, g.Labels), c.Instant(g.Until), cli.ShortID(g.ID))
	}
	if !c.SeesEverything() || len(others) > requestview.MaxWarnings {
		c.Term.Info("%s may have more grants; operators run: pim-ssh access list --user %[1]s", user)
	}
	if len(others) > 0 {
		c.Term.Info("to end all of %s's access and refuse new requests, an operator runs: pim-ssh block %[1]s --why \"…\"", user)
	}
	return ids
}

// warnOfContinuing warns that denying or withdrawing an extension does not end the access that was already granted.
func warnOfContinuing(c *cli.Connection, related Related, ended broker.Stem) {
	for _, line := range related.Continues(c, ended) {
		c.Term.Warn("%s; to end it now: %s", line, endHint(c, *related.last(c.Clock())))
	}
}
