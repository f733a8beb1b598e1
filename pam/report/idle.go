package report

import (
	"context"
	"time"

	"pim-ssh/pam/clock"
)

// awaitPoll waits for the next tick of a loop that watches sessions, or until ctx ends. While the loop has nothing to
// watch and begun is not set, it wakes only with the agent's other loops.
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
