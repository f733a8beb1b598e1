package event

import (
	"iter"

	"pim-ssh/broker/statement"
)

// lookahead is how many events VerifyAhead reads before its caller needs them. It must stay below maxBatches in
// package statement, or decoded batches of reports would leave the cache before they are used.
const lookahead = 64

// VerifyAhead yields the same events in the same order. Meanwhile, it uses all processors to verify the signatures of
// the upcoming events for which isNeeded returns true.
//
// It only saves time. The caller must still verify each signed message, but then finds it in the cache.
func VerifyAhead(events iter.Seq[Event], isNeeded func(Event) bool) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		var queue []chan Event
		for e := range events {
			ready := make(chan Event, 1)
			if proof, isSigned := ProofOf(e); isSigned && isNeeded(e) {
				go func() {
					_, _ = statement.Open(proof)
					ready <- e
				}()
			} else {
				ready <- e
			}

			queue = append(queue, ready)
			if len(queue) > lookahead {
				if !yield(<-queue[0]) {
					return
				}
				queue = queue[1:]
			}
		}

		for _, ready := range queue {
			if !yield(<-ready) {
				return
			}
		}
	}
}
