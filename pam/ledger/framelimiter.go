package ledger

import (
	"context"
	"time"

	"pim-ssh/pam/clock"
)

// How many frames of a broker are handled at once, and then per second. A list of live grants fits into the burst, and
// revocations never come this fast.
const (
	FrameBurst      = 4096
	FramesPerSecond = 50
)

// FrameLimiter limits how many frames of a broker are handled.
type FrameLimiter struct {
	clock  clock.Clock
	budget float64
	at     time.Duration // boottime at which budget was computed
}

// NewFrameLimiter makes a limiter that lets a burst of frames pass first.
func NewFrameLimiter(c clock.Clock) *FrameLimiter {
	return &FrameLimiter{clock: c, budget: FrameBurst, at: c.Boot()}
}

// Wait returns when one more frame may be handled, or ctx ends. What the broker sends meanwhile waits in the buffers
// of the connection.
func (l *FrameLimiter) Wait(ctx context.Context) {
	now := l.clock.Boot()
	l.budget = min(FrameBurst, l.budget+(now-l.at).Seconds()*FramesPerSecond) - 1
	l.at = now
	if l.budget >= 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-l.clock.After(time.Duration(-l.budget / FramesPerSecond * float64(time.Second))):
	}
}
