package requestflow

import (
	"context"
	"crypto"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file submits a draft and waits for its grant. It prints nothing, and asks nothing. grants.Collect is the next step.

// submitFunc is Submit or SubmitUninterrupted.
type submitFunc func(context.Context, *cli.Connection, Draft) (client.Request, crypto.Signer, error)

// Submit adds a new key for the grant to a draft, and signs and submits it. It returns the private key, which is nil for
// an admin role.
func Submit(ctx context.Context, c *cli.Connection, body Draft) (r client.Request, private crypto.Signer, err error) {
	if body.Admin == "" {
		var key statement.Key
		if private, key, err = c.NewGrantKey(); err != nil {
			return r, nil, err
		}
		body.Keys = []statement.Key{key}
	}
	r, err = c.Request(ctx, body.Request)
	return r, private, err
}

// SubmitUninterrupted is Submit for a caller that cancels the request after an error. Once it has begun, ctx cannot
// interrupt it. An interrupted submission could still reach the brokers after the caller's cleanup, and the request would
// stay open.
func SubmitUninterrupted(ctx context.Context, c *cli.Connection, body Draft) (client.Request, crypto.Signer, error) {
	if ctx.Err() == nil {
		ctx = context.WithoutCancel(ctx)
	}
	return Submit(ctx, c, body)
}

// wait returns a request once it is granted. It calls progress each time that the request is found to be still pending.
func wait(ctx context.Context, c *cli.Connection, r client.Request, timeout time.Duration,
	progress func(client.Request)) (client.Request, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, &cli.TimedOut{Request: r.ID()})
	defer cancel()
	r, err := c.Wait(ctx, r, progress)
	if r.State(c.Clock()) == api.Denied {
		err = cli.WithCode("request-denied", err)
	}
	return r, err
}
