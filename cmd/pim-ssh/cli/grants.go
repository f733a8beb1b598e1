package cli

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// UnverifiedGrants returns the active and scheduled grants that the brokers show to the user. Their signatures are not
// checked, so use the result only for warnings.
func (c *Connection) UnverifiedGrants(ctx context.Context) ([]api.GrantView, error) {
	return c.Read(ctx, (*api.Client).Grants)
}

// SeesEverything reports whether brokers show this user every grant, block and policy proposal. That is true for
// operators, auditors and stewards. It is also true for users who are merely eligible for an operator role, because
// they may revoke and block without requesting the role first.
func (c *Connection) SeesEverything() bool {
	return c.Oversees() || c.Policy().MayBe(statement.Operator, c.Person())
}

// PrintEnded prints which of the given grants have ended since they were fetched. It returns the current grants.
func (c *Connection) PrintEnded(ctx context.Context, before []api.GrantView) []api.GrantView {
	now, err := c.UnverifiedGrants(ctx)
	if err != nil {
		return nil // the call can fail because the user has just blocked their own key
	}

	continues := map[broker.GrantID]bool{}
	for _, g := range now {
		continues[g.ID] = true
	}

	var until statement.Time
	for _, g := range before {
		if continues[g.ID] || g.Until <= c.Clock() {
			continue
		}
		c.Term.Info("%s has ended: %s as %s on %s%s", ShortID(g.ID), g.Person, g.Role, Scope(g.Hosts, g.Labels), Unverified)
		if len(g.Hosts)+len(g.Labels) > 0 { // an admin role has no sessions
			until = max(until, g.Until)
		}
	}

	if until != 0 {
		c.Term.Warn("on a host that is offline, sessions can continue until %s; to check: pim-ssh access list", c.Instant(until))
	}
	return now
}

// CouldHonour reports whether the named host might accept a grant. An offline host may still be using an old policy, so
// CouldHonour tries every revision since the grant was requested. If the host is not enrolled, pass the zero value as
// host.
func (c *Connection) CouldHonour(view api.GrantView, name statement.HostName, host client.Host) bool {
	token := summary.Body[statement.HostToken](host.Enrolment.Token)
	token.Name = name
	requested := summary.Body[statement.Request](view.Dossier.Request).Policy.Revision
	g := broker.Scope{Role: view.Role, Hosts: view.Hosts, Labels: view.Labels}
	return hostverify.Revisions{Requested: requested, Last: c.Policy().Revision}.LastSelecting(c.Chain(), g, token) != 0
}
