package clock

import (
	"context"
	"time"
)

// Event wakes a waiting loop. If Set is called several times before the loop waits, the loop wakes only once.
type Event chan struct{}

// NewEvent makes an event that is not set.
func NewEvent() Event { return make(Event, 1) }

// Set sets the event and never blocks.
func (e Event) Set() {
	select {
	case e <- struct{}{}:
	default:
	}
}

// Sleep waits for the given duration. It returns false if ctx ends first.
func (c Clock) Sleep(ctx context.Context, pause time.Duration) bool {
	return Await(ctx, c.After(pause))
}

// Await waits for an Event, a timer or another channel. It returns false if ctx ends first.
func Await[T any](ctx context.Context, signal <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-signal:
		return true
	}
}
