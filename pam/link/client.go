// Package link is the root agent's way to brokers. It decides nothing and verifies nothing: its callers check every
// signature in what it returns. Read client.go first.
package link

import (
	"context"
	"crypto/ed25519"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Uplink reaches brokers.
type Uplink struct{}

// Route says which brokers to call.
type Route struct {
	Brokers map[statement.BrokerName]policy.Broker
	Address string         // dial only this host:port instead; the keys stay pinned
	Skip    int            // begin with a later broker, because the host rejected the ones before
	Blocks  statement.Hash // of the keys that the host refuses
}

// Client calls the brokers of one route.
type Client struct{ *api.Client }

// Stream reads one watch stream.
type Stream = api.Stream

// Open makes a client that calls brokers as the host with that identity.
func (Uplink) Open(_ context.Context, r Route, identity ed25519.PrivateKey) (*Client, error) {
	c, err := api.NewClient(api.Config{Policy: &policy.Document{Brokers: r.Brokers}, Address: r.Address, Skip: r.Skip,
		Blocks: r.Blocks, Identity: identity})
	return &Client{c}, err
}

// Submit files one statement, and returns its index in the record.
func (c *Client) Submit(ctx context.Context, p statement.Proof) (uint64, error) {
	answer, err := c.Client.Submit(ctx, p)
	return answer.Index, err
}

// Policies returns the unverified policy revisions after one.
func (c *Client) Policies(ctx context.Context, after uint64) ([]statement.Proof, error) {
	shown, err := c.Client.Policies(ctx, after)
	return shown.Policies, err
}

// UnverifiedPolicies is Policies of whoever answers at each broker's address.
func (c *Client) UnverifiedPolicies(ctx context.Context, after uint64, take func([]statement.Proof)) {
	c.Client.UnverifiedPolicies(ctx, after, func(shown api.Policies) { take(shown.Policies) })
}

// Watch opens the host's stream.
func (c *Client) Watch(ctx context.Context, after *uint64, states *hoststate.Feed) (*Stream, error) {
	return c.WatchAsHost(ctx, after, states)
}

// IsWrongBroker reports whether a broker showed a key that the route does not list.
func IsWrongBroker(err error) bool { return api.IsWrongBroker(err) }

// IsUnknownHost reports whether a broker refused a stream because no host has this identity.
func IsUnknownHost(err error) bool {
	var refusal *broker.Error
	return errors.As(err, &refusal) && refusal.Kind == broker.Denied && refusal.Hint == api.HintUnknownHost
}
