package fsm

import (
	"testing"

	"pgregory.net/rapid"
)

// Approvals, denials, withdrawals and time come in any order after one request: the oracle agrees after each, under old
// rules and the newest. More of them: go test ./broker/rules/fsm -run AnyOrderOfDecisions -rapid.checks=10000.
func TestRequestsOutcomeMatchesReferenceModelForAnyOrderOfDecisions(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newRandomWalk(rt)
		for range rapid.IntRange(1, 2).Draw(rt, "requests") {
			w.fileRequest(rt)
		}
		steps := map[string]func(*rapid.T){"decide": w.fileDecision, "decide too": w.fileDecision,
			"decide again": w.fileDecision, "end": w.fileEnd, "wait": w.advanceClock, "tick": w.fileTick,
			"repeat": w.fileAgain}
		if err := w.run(steps, invariants); err != nil {
			rt.Fatal(err)
		}
	})
}
