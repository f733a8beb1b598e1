package agent

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
)

// endCheckPause is how often yieldingToEnds checks whether a grant must be ended, while the agent's loop waits for a
// slow tool.
const endCheckPause = 500 * time.Millisecond

// yieldingToEnds calls the function "run", and cancels its context if any grant has to be ended meanwhile. So the
// agent's loop can wait a long time for a slow tool or name service, without delaying revocations.
//
// Only the loop may call yieldingToEnds. The "run" callback must not modify any window struct, because another
// goroutine reads those meanwhile.
func (a *Agent) yieldingToEnds(ctx context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() { // this goroutine may read the loop's state, because the loop is blocked in yieldingToEnds
		defer close(watched)
		for backoff.Sleep(ctx, endCheckPause) {
			if slices.ContainsFunc(a.windows.onMachine(), a.isEndDue) {
				cancel()
			}
		}
	}()

	defer func() { cancel(); <-watched }()
	return run(ctx)
}

// isEndDue reports whether a grant must be ended now. It returns false if an attempt to end the grant has already
// failed. Such attempts may never succeed, and must not keep interrupting the setup of other grants.
func (a *Agent) isEndDue(stem broker.Stem) bool {
	w := a.windows.find(stem)
	g, _ := a.ledger.Lookup(stem)
	return w.failedEnds == 0 && (g.Refused != nil || g.EndedEarly() || (w.timersFor != 0 && a.clock.Remaining(w.sessionsEnd) <= 0))
}
