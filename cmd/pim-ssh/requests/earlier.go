package requests

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
)

// earlierOf returns what the person of a pending request did under its role before. Like brokers, it answers Missing
// for the person's own request, and for one that no longer waits.
func earlierOf(ctx context.Context, c *cli.Connection, r client.Request) (reader.Earlier, error) {
	if c.Owns(r) || r.State(c.Clock()) != api.Pending {
		return reader.Earlier{}, broker.Refusef(broker.Missing, "", "you cannot approve or deny %s", r.ID())
	}
	return reader.NewReports(c.Client).ReadEarlier(ctx, r)
}
