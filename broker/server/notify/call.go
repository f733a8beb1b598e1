package notify

import (
	"context"
	"slices"
	"time"
)

// Limits on how many deliveries to one destination may be in progress at once. Critical alerts have their own limit.
// Retries may use only half of that limit, which leaves room for new alerts.
const (
	maxOrdinaryCalls = 3
	maxCriticalCalls = 16
)

// call is one attempt to deliver a batch of messages.
type call struct {
	batch    []message
	critical *critical // set if the batch is a single critical alert

	done  chan struct{} // closed once the results below are set
	taken int
	err   error
}

// call sends a batch in a new goroutine, and waits up to q.patience for the result. If the receiver answers promptly,
// batches are thus sent one at a time. If the send hangs, it continues in the background, and does not hold up other
// batches.
func (q *queue) call(ctx context.Context, c *call) {
	q.calls = append(q.calls, c)
	c.done = make(chan struct{})
	go func() { // queue.run waits for this goroutine
		defer close(c.done)
		c.taken, c.err = q.sendInTime(ctx, c.batch)
	}()

	var late <-chan time.Time
	if q.patience > 0 {
		late = time.After(q.patience)
	}
	select {
	case <-c.done:
	case <-late:
	}
	q.settleCalls(ctx)
}

// settleCalls processes the results of all completed calls.
func (q *queue) settleCalls(ctx context.Context) {
	q.calls = slices.DeleteFunc(q.calls, func(c *call) bool {
		select {
		case <-c.done:
		default:
			return false
		}
		if c.critical != nil {
			q.settleCritical(ctx, c)
		} else {
			q.settle(ctx, c)
		}
		return true
	})
}
