package protocol

import (
	"time"

	"pim-ssh/broker/protocol/recording"
)

// Input and output are rate limited separately, each to half of the total. So even if a script floods the output, the
// script itself is still recorded from the input.
const (
	budgetBurst = Burst / 2
	budgetRate  = Rate / 2
)

// eventHead is the size in bytes of an encoded event's header.
const eventHead = 9

// budget is a token bucket that limits the recorded bytes per second. Events over the limit wait in a buffer, which
// holds one second's worth of data. When the buffer overflows, it drops the oldest events rather than the newest. So
// the recording still shows how a flood of output ended, and what came next.
type budget struct {
	spent   float64
	spentAt time.Duration

	held     []recording.Event
	heldCost int
	dropped  recording.Gap   // describes the events dropped from b.held; recorded in their place
	resize   recording.Event // the last resize event dropped from b.held
}

func cost(e recording.Event) int { return eventHead + len(e.Data) }

// take spends bytes if the budget has them.
func (b *budget) take(now time.Duration, bytes int) bool {
	b.spent = max(0, b.spent-(now-b.spentAt).Seconds()*budgetRate)
	b.spentAt = now
	if b.spent+float64(bytes) > budgetBurst {
		return false
	}
	b.spent += float64(bytes)
	return true
}

// hold keeps an event to send later. If too much is held, it drops the oldest events and records a gap with the given
// reason.
func (b *budget) hold(e recording.Event, why string) {
	b.held = append(b.held, e)
	b.heldCost += cost(e)
	for b.heldCost > budgetRate {
		oldest := b.held[0]
		b.held = b.held[1:]
		b.heldCost -= cost(oldest)
		if oldest.Kind == recording.KindResize {
			b.resize = oldest
		} else {
			b.dropped = recording.Gap{Bytes: b.dropped.Bytes + uint64(len(oldest.Data)), Why: why}
		}
	}
}

// release returns the held events, preceded by a gap event if any data was dropped.
func (b *budget) release() (events []recording.Event) {
	if b.dropped.Bytes > 0 {
		events = append(events, recording.NewEvent(b.held[0].At, b.dropped))
	}
	if b.resize.Data != nil {
		events = append(events, b.resize)
	}
	events = append(events, b.held...)
	*b = budget{spent: b.spent, spentAt: b.spentAt}
	return events
}
