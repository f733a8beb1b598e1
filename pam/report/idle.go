package report

import (
	"context"
	"time"

	"pim-ssh/pam/clock"
)

// awaitPoll sleeps between two iterations of a polling loop, or until ctx ends. It normally waits for the given pause.
// If isIdle is set, it waits for the slower pollPause tick, which the agent's other loops share. If a session begins
// meanwhile, it switches back to the normal pause.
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
