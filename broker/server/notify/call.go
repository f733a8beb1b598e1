package notify

import (
	"context"
	"slices"
	"time"
)

// How many calls one address has at once, when its receiver is slow. Critical alerts have their own, and those that
// have failed before may take only half.
const (
	maxOrdinaryCalls = 3
	maxCriticalCalls = 16
)

// call is one attempt to send.
type call struct {
	batch    []message
	critical *critical // nil unless the batch is that one alert

	done  chan struct{} // is closed when taken and err are set
	taken int
	err   error
}

// call sends, and waits for the answer as long as the queue's patience lasts. So a receiver that answers gets one call
// at a time, and a call that hangs holds up no other.
func (q *queue) call(ctx context.Context, c *call) {
	q.calls = append(q.calls, c)
	c.done = make(chan struct{})
	go func() { // run waits for it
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

// settleCalls acts on the calls that have returned.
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
