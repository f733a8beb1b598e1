package report

import (
	"context"
	"time"

	"pim-ssh/pam/clock"
)

// awaitPoll waits for the next poll of a loop that watches sessions, or until ctx ends. An idle loop wakes only
// together with the agent's other loops, or when a session begins.
func awaitPoll(ctx context.Context, c clock.Clock, pause time.Duration, isIdle bool, begun clock.Event) {
	if isIdle {
		select {
		case <-ctx.Done():
		case <-begun:
		case <-c.Tick(pollPause):
			return
		}
	}
	clock.Await(ctx, c.Tick(pause))
}
