// Package backoff computes exponentially growing pauses between retries. The caller decides which errors are worth
// retrying.
//
// Only the Sleep function uses the real clock. A caller that has its own clock can take the durations from Pauses, and
// do the waiting itself.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Pauses start at First and double up to Max. A variable of this type counts the failures of one loop.
type Pauses struct {
	First, Max time.Duration

	failures int
}

// After returns the pause that follows the given number of earlier pauses. After(0) is p.First.
func (p Pauses) After(earlier int) time.Duration {
	pause := p.First
	for ; earlier > 0 && pause < p.Max; earlier-- {
		pause *= 2
	}
	return min(pause, p.Max)
}

// Next returns the next pause, and makes the one after it longer.
func (p *Pauses) Next() time.Duration {
	pause := p.After(p.failures)
	if pause < p.Max {
		p.failures++
	}
	return pause
}

// Reset starts the sequence again at First.
func (p *Pauses) Reset() { p.failures = 0 }

// Jitter returns between a half and one and a half times the pause, so that many callers do not retry at the same moment.
func Jitter(pause time.Duration) time.Duration { return pause/2 + rand.N(pause) }

// Sleep waits for the pause. It returns false if ctx is done first.
func Sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}
