package api

import (
	"context"

	"pim-ssh/broker"
)

// Revocation answers GET /v1/revocations/{id}.
type Revocation struct {
	Why string `json:"why"` // the reason given by the user or the brokers; "" if the grant was not revoked
}

// Revocation returns why a grant was revoked.
func (c *Client) Revocation(ctx context.Context, id broker.GrantID) (Revocation, error) {
	return c.Get[Revocation](ctx, "/v1/revocations/"+string(id))
}
