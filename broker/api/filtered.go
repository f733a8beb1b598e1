package api

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker"
)

// The values of the query parameter "only" in GET /v1/requests and /v1/grants.
const (
	OnlyOwn        = "own"        // only requests made in the caller's name, or by the caller's SSO subject
	OnlyUnreviewed = "unreviewed" // emergency grants that are waiting for the caller's review
)

// getFiltered adds a filter to a query. Older brokers refuse it, and are then asked for the whole list. So a
// filter only saves work, and the caller must still pick what it wants from the answer.
func (c *Client) getFiltered(ctx context.Context, pathAndQuery, filter string, into any) error {
	err := c.get(ctx, pathAndQuery+"&"+filter, into)
	if broker.KindOf(err) == broker.Invalid && !errors.As(err, new(*signError)) {
		return c.get(ctx, pathAndQuery, into)
	}
	return err
}

// OwnRequests is like Requests, but the broker may omit other users' requests.
func (c *Client) OwnRequests(ctx context.Context) ([]RequestView, error) {
	var answer Requests
	err := c.getFiltered(ctx, "/v1/requests?all=false", "only="+OnlyOwn, &answer)
	return answer.Requests, err
}

// AllOwnRequests is like AllRequests, but the broker may omit other users' requests.
func (c *Client) AllOwnRequests(ctx context.Context) ([]RequestView, error) {
	var answer Requests
	err := c.getFiltered(ctx, "/v1/requests?all=true", "only="+OnlyOwn, &answer)
	return answer.Requests, err
}

// UnreviewedRequests is like AllRequests, but the broker may omit requests that are not waiting for the caller's
// review.
func (c *Client) UnreviewedRequests(ctx context.Context) ([]RequestView, error) {
	var answer Requests
	err := c.getFiltered(ctx, "/v1/requests?all=true", "only="+OnlyUnreviewed, &answer)
	return answer.Requests, err
}

// OwnGrants is like Grants, but the broker may omit other users' grants.
func (c *Client) OwnGrants(ctx context.Context) ([]GrantView, error) {
	var answer Grants
	err := c.getFiltered(ctx, "/v1/grants?all=false", "only="+OnlyOwn, &answer)
	return answer.Grants, err
}

// ActivityWithoutEnds is Activity, but the broker may leave out the reports of the grant's end. A page can be empty even
// though more follow.
func (c *Client) ActivityWithoutEnds(ctx context.Context, id broker.GrantID, after uint64) (Activity, error) {
	var answer Activity
	err := c.getFiltered(ctx, fmt.Sprintf("/v1/activity/%s?after=%d", id, after), "ends=false", &answer)
	return answer, err
}

// RelatedRequests is like AllRequests, but the broker may omit requests that are unrelated to the given request (see
// broker.Related).
func RelatedRequests(ctx context.Context, c *Client, id broker.RequestID) ([]RequestView, error) {
	var answer Requests
	err := c.getFiltered(ctx, "/v1/requests?all=true", "related="+string(id), &answer)
	return answer.Requests, err
}
