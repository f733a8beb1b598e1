package web

import (
	"context"
	"net/url"

	"pim-ssh/cmd/pim-ssh/cli"
)

func readInbox(ctx context.Context, c *cli.Connection, _ url.Values) (content, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return content{}, err
	}
	views, err := brokers.Inbox(ctx)
	return content{"Inbox", "sentence", cli.Count(len(views), "request") + cli.Unverified}, err
}
