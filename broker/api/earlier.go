package api

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/summary"
)

// Earlier returns the last grants that the person of a request had under its role.
func (c *Client) Earlier(ctx context.Context, id broker.RequestID) (summary.Earlier, error) {
	var answer summary.Earlier
	err := c.get(ctx, "/v1/earlier/"+string(id), &answer)
	return answer, err
}
