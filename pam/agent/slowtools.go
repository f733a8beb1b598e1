package agent

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker"
)

// endCheckPause is how often yieldingToEnds checks whether a grant must be ended, while the agent's loop waits for a
// slow tool.
const endCheckPause = 500 * time.Millisecond

// yieldingToEnds calls run with a context that is cancelled when a grant must be ended. A slow tool or name service can
// thus have a long timeout without delaying revocations. Only the loop may call it, and run must not change any window.
func (a *Agent) yieldingToEnds(ctx context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() { // this goroutine may read the loop's state, because the loop is blocked in yieldingToEnds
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

// isEndDue reports whether a grant must be ended now. It returns false if ending it has failed before, because that may
// never succeed and must not keep other grants from opening.
func (a *Agent) isEndDue(stem broker.Stem) bool {
	w := a.windows.find(stem)
	g, _ := a.ledger.Lookup(stem)
	return w.failedEnds == 0 && (g.Refused != nil || g.EndedEarly() || (w.timersFor != 0 && a.clock.Remaining(w.sessionsEnd) <= 0))
}
