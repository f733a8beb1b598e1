package api

import (
	"context"
	"encoding/base64"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/summary"
)

// EventsFor asks a broker which audit log events must be read to answer a query. It returns one page of their indexes,
// starting at the given index. An empty page marks the end.
func (c *Client) EventsFor(ctx context.Context, l summary.Lookup, from uint64) ([]uint64, error) {
	var answer Indexes
	person := base64.RawURLEncoding.EncodeToString([]byte(l.Person)) // names can contain "+", and queries must not use escapes
	hosts := ""
	if l.Hosts { // send the parameter only when needed, because brokers refuse unknown parameters
		hosts = "&hosts=true"
	}
	err := c.get(ctx, fmt.Sprintf("/v1/events-for?person=%s&host=%s&role=%s&id=%s&since=%d&until=%d&first=%d&end=%d&keys=%t&from=%d%s",
		person, l.Host, l.Role, l.ID, int64(l.Since), int64(l.Until), l.First, l.End, l.Keys, from, hosts), &answer)
	return answer.Indexes, err
}

// Revocation answers GET /v1/revocations/{id}.
type Revocation struct {
	Why string `json:"why"` // the reason given by the user or the brokers; "" if the grant was not revoked
}

// Revocation returns why a grant was revoked.
func (c *Client) Revocation(ctx context.Context, id broker.GrantID) (Revocation, error) {
	return getAs[Revocation](ctx, c, "/v1/revocations/"+string(id))
}
