package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/idtoken"
)

// Wait waits until a request is decided, and returns it with its grant. One that ended in another way is an error of
// the kind that fits. When ctx ends first, Wait returns its cause, and the request stays open. Wait calls progress,
// unless it is nil, whenever it has read the request and nothing has been decided yet.
func (c *Client) Wait(ctx context.Context, r Request, progress func(Request)) (Request, error) {
	if r.granted != nil && time.Since(r.grantedAt) < time.Second { // a later call must see a revocation
		return c.verifyGrant(ctx, *r.granted, string(r.GrantID()))
	}
	changes := c.Changes(r.filed)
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

// Changes tells when something may have changed that concerns the person. What a broker says on its stream of events
// only makes the caller look again.
type Changes struct {
	Others bool // also when others did something: brokers tell that the log has grown, though not by what

	client    *Client
	after     *uint64     // log index after which the stream goes on
	stream    *api.Stream // nil while none is open
	skipOld   bool        // ignore events until the first heartbeat
	reached   uint64      // how far the log had grown when the caller last looked
	lookAgain time.Time
}

// Changes follows the person's events after a log index; nil is the present.
func (c *Client) Changes(after *uint64) *Changes {
	return &Changes{client: c, after: after, skipOld: after == nil, lookAgain: c.config.Now().Add(time.Minute)}
}

// Next waits until something may have changed. It opens a stream that broke again, after a pause with jitter. When ctx
// ends it returns its cause.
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

// open opens the stream. The caller looks once more after that, so that it misses nothing in between.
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

// grown reports whether a beat says that somebody did something.
func (w *Changes) grown(frame api.Frame) bool {
	if !w.Others || frame.Index == nil || *frame.Index == w.reached {
		return false
	}
	w.reached = *frame.Index
	return true
}

// overdue makes the caller look every minute without an event too: a broker may withhold events, and some things come
// with time alone.
func (w *Changes) overdue() bool {
	now := w.client.config.Now()
	if now.Before(w.lookAgain) {
		return false
	}
	w.lookAgain = now.Add(time.Minute)
	return true
}

// pause waits before the next attempt where no broker answered. Any other error it returns at once.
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
