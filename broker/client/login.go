package client

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// Login asks the brokers about a grant's status on one of its hosts. It needs no key, and the answer is unverified.
func (c *Client) Login(ctx context.Context, grant broker.Grant, host statement.HostName) (api.Login, error) {
	brokers, err := c.brokers()
	if err != nil {
		return api.Login{}, err
	}
	return brokers.Login(ctx, grant.Request, host)
}
