package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/watch"
)

// Wait waits until a request is approved, and returns it with its grant. If the request is denied, withdrawn or
// expires, it returns an error of the matching kind. If ctx ends first, it returns the cause, and the request stays
// open. If progress is not nil, it is called each time that the request is found to be still pending.
func (c *Client) Wait(ctx context.Context, r Request, progress func(Request)) (Request, error) {
	if r.granted != nil && time.Since(r.grantedAt) < time.Second { // reuse only a fresh answer, or a revocation could be missed
		return c.verifyGrant(ctx, *r.granted, string(r.GrantID()))
	}

	changes := c.Changes(r.logIndex)
	id := string(r.ID())
	expires := r.Expires
	for warned := false; ; {
		r, err := c.Find(ctx, id)
		switch {
		case ctx.Err() != nil:
		case err == nil && r.State(c.Clock()) == api.Approved:
			return c.Grant(ctx, string(r.GrantID()))
		case err == nil && r.Refusal(c.Clock()) != nil:
			return r, r.Refusal(c.Clock())
		case err == nil && progress != nil:
			progress(r)
		case err != nil && broker.KindOf(err) != broker.Unavailable:
			return r, err
		case (errors.Is(err, idtoken.ErrNoKey) || errors.Is(err, api.ErrProvider)) && !warned:
			c.config.Warn("still waiting: %s", err)
			warned = true
		}

		if ctx.Err() == nil {
			err = changes.Next(ctx)
		}
		switch {
		case ctx.Err() != nil && c.Clock() >= expires:
			return r, broker.Refusef(broker.Expired, "", "%s expired without a decision", id)
		case ctx.Err() != nil:
			return r, context.Cause(ctx)
		case err != nil:
			return r, err
		}
	}
}

// Changes signals when one of the user's own requests or grants may have changed. The broker's event stream is not
// trusted: it only prompts the caller to fetch and verify again.
type Changes struct {
	// Others makes Next also return for other users' activity. Set it to learn of requests that the user can approve.
	// Brokers do not send those events, but they do reveal that the audit log has grown.
	Others bool

	client    *Client
	after     *uint64     // the log index after which the stream resumes
	stream    *api.Stream // nil while no stream is open
	skipOld   bool        // ignore events until the first heartbeat
	reached   uint64      // the audit log index in the last heartbeat that was signalled to the caller
	lookAgain time.Time
}

// Changes watches the user's events after the given audit log index. With a nil index, it watches from now on.
func (c *Client) Changes(after *uint64) *Changes {
	return &Changes{client: c, after: after, skipOld: after == nil, lookAgain: c.config.Now().Add(time.Minute)}
}

// Next waits until something may have changed. A broken stream is reopened after a pause with jitter. If ctx ends, Next
// returns its cause.
func (w *Changes) Next(ctx context.Context) error {
	if w.stream == nil {
		return w.open(ctx)
	}
	for {
		frame, err := w.stream.Next()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			w.after = w.stream.Position()
			w.stream = nil
			return pause(ctx, err)
		}

		if w.skipOld && frame.Beat == 0 {
			continue
		}
		if w.skipOld || len(frame.Event) > 0 || w.grown(frame) || w.overdue() {
			w.skipOld = false
			return nil
		}
	}
}

// open connects to the broker's event stream. Changes.Next returns right afterwards, without waiting for an event. That
// makes its caller look for changes that happened while no stream was open.
func (w *Changes) open(ctx context.Context) error {
	reads, err := w.client.API(ctx)
	if err != nil {
		return err
	}
	stream, err := reads.Watch(ctx, w.after)
	if err != nil {
		return pause(ctx, err)
	}
	w.stream = stream
	context.AfterFunc(ctx, stream.Close)
	return nil
}

// grown reports whether a heartbeat from the broker shows that the audit log has grown. It is always false unless the
// caller asked for other users' activity (w.Others).
func (w *Changes) grown(frame watch.Frame) bool {
	if !w.Others || frame.Index == nil || *frame.Index == w.reached {
		return false
	}
	w.reached = *frame.Index
	return true
}

// overdue returns true once a minute, so that the caller checks even without an event. A broker may withhold events,
// and some changes depend only on time.
func (w *Changes) overdue() bool {
	now := w.client.config.Now()
	if now.Before(w.lookAgain) {
		return false
	}
	w.lookAgain = now.Add(time.Minute)
	return true
}

// pause decides whether to retry after an error. If no broker was available, it sleeps for one to two seconds and
// returns nil, so that the caller retries. Any other error is returned at once.
func pause(ctx context.Context, err error) error {
	if broker.KindOf(err) != broker.Unavailable && ctx.Err() == nil {
		return err
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(time.Second + rand.N(time.Second)):
		return nil
	}
}
