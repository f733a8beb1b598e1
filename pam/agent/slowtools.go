package agent

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker"
)

// endCheckPause is how long a slow tool may delay the end of a grant.
const endCheckPause = 500 * time.Millisecond

// yieldingToEnds is for the loop: it calls run with a context that is cancelled when a grant must be ended. A slow machine
// or name service can thus give a tool much time, and revocations do not wait for it. run must not change any window.
func (a *Agent) yieldingToEnds(ctx context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() { // it may read the loop's state, because the loop waits here
		defer close(watched)
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(endCheckPause):
			}
			if slices.ContainsFunc(a.windows.onMachine(), a.isEndDue) {
				cancel()
			}
		}
	}()
	defer func() { cancel(); <-watched }()
	return run(ctx)
}

// isEndDue leaves out an end that has failed before: it may never succeed, and must not keep other grants from opening.
func (a *Agent) isEndDue(stem broker.Stem) bool {
	w := a.windows.find(stem)
	g, _ := a.ledger.Lookup(stem)
	return w.failedEnds == 0 && (g.Refused != nil || g.EndedEarly() || (w.timersFor != 0 && a.clock.Remaining(w.sessionsEnd) <= 0))
}
