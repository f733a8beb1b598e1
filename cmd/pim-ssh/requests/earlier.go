package requests

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
)

// earlierOf returns the requester's earlier use of the role, for an approver to review. Like the brokers, it returns a
// Missing error for the user's own request, and for a request that is no longer pending.
func earlierOf(ctx context.Context, c *cli.Connection, r client.Request) (reader.Earlier, error) {
	if c.Owns(r) || r.State(c.Clock()) != api.Pending {
		return reader.Earlier{}, broker.Refusef(broker.Missing, "", "you cannot approve or deny %s", r.ID())
	}
	return reader.NewReports(c.Client).ReadEarlier(ctx, r)
}
