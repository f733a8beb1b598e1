package api

import (
	"context"
	"fmt"

	"pim-ssh/broker"
)

// The values of the query parameter "only" in GET /v1/requests and /v1/grants.
const (
	OnlyOwn        = "own"        // only requests made in the caller's name, or by the caller's SSO subject
	OnlyUnreviewed = "unreviewed" // emergency grants that are waiting for the caller's review
)

// A filter only saves work. The broker is not trusted to apply it, so the caller must still pick what it wants from the
// answer.

// OwnRequests is like Requests, but the broker may omit other users' requests.
func (c *Client) OwnRequests(ctx context.Context) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/requests?all=false&only="+OnlyOwn)
	return answer.Requests, err
}

// AllOwnRequests is like AllRequests, but the broker may omit other users' requests.
func (c *Client) AllOwnRequests(ctx context.Context) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/requests?all=true&only="+OnlyOwn)
	return answer.Requests, err
}

// UnreviewedRequests is like AllRequests, but the broker may omit requests that are not waiting for the caller's
// review.
func (c *Client) UnreviewedRequests(ctx context.Context) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/requests?all=true&only="+OnlyUnreviewed)
	return answer.Requests, err
}

// OwnGrants is like Grants, but the broker may omit other users' grants.
func (c *Client) OwnGrants(ctx context.Context) ([]GrantView, error) {
	answer, err := c.Get[Grants](ctx, "/v1/grants?all=false&only="+OnlyOwn)
	return answer.Grants, err
}

// ActivityWithoutEnds is Activity, but the broker may leave out the reports of the grant's end. A page can be empty even
// though more follow.
func (c *Client) ActivityWithoutEnds(ctx context.Context, id broker.GrantID, after uint64) (Activity, error) {
	return c.Get[Activity](ctx, fmt.Sprintf("/v1/activity/%s?after=%d&ends=false", id, after))
}

// RelatedRequests is like AllRequests, but the broker may omit requests that are unrelated to the given request (see
// broker.Related).
func RelatedRequests(ctx context.Context, c *Client, id broker.RequestID) ([]RequestView, error) {
	answer, err := c.Get[Requests](ctx, "/v1/requests?all=true&related="+string(id))
	return answer.Requests, err
}
