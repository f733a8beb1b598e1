package api

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/summary"
)

// Earlier returns the most recent earlier grants that have the same user and role as the given request.
func (c *Client) Earlier(ctx context.Context, id broker.RequestID) (summary.Earlier, error) {
	return getAs[summary.Earlier](ctx, c, "/v1/earlier/"+string(id))
}

// PastRequests returns the caller's own latest requests. Brokers up to 0.3.0 answer broker.Missing.
func (c *Client) PastRequests(ctx context.Context) (summary.PastRequests, error) {
	return getAs[summary.PastRequests](ctx, c, "/v1/past-requests")
}
