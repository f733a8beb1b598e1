package protocol

import (
	"time"

	"pim-ssh/broker/recording"
)

// Input and output have a budget each, so that a flood of output does not hide the script that causes it.
const (
	budgetBurst = Burst / 2
	budgetRate  = Rate / 2
)

// eventHead is what an event costs beside its data.
const eventHead = 9

// budget is a token bucket of bytes. It holds back the newest events that did not fit, as many as one second pays for.
// So the end of a flood is recorded, and what follows it.
type budget struct {
	spent   float64
	spentAt time.Duration

	held     []recording.Event
	heldCost int
	dropped  recording.Gap   // what was pushed out of held
	resize   recording.Event // the last of those that was a resize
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

// hold keeps an event back, and drops the oldest for that reason if they are too many.
func (b *budget) hold(e recording.Event, why string) {
	b.held = append(b.held, e)
	b.heldCost = b.heldCost + cost(e)
	for b.heldCost > budgetRate {
		oldest := b.held[0]
		b.held = b.held[1:]
		b.heldCost = b.heldCost - cost(oldest)
		if oldest.Kind == recording.KindResize {
			b.resize = oldest
		} else {
			b.dropped = recording.Gap{Bytes: b.dropped.Bytes + uint64(len(oldest.Data)), Why: why}
		}
	}
}

// release returns what was held back, after a gap for what was dropped.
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
