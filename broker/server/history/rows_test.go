package history

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Otherwise a new notification destination would receive everything since the clock was wrong.
func TestEventLookupByTimeSkipsEventsMisdatedByWrongClock(t *testing.T) {
	now := brokertest.Now()
	log := brokertest.New(t, nil).NewLog(now)
	log.Now = now.Add(365 * statement.Day)
	for range 20 {
		log.Add(&event.StatementRefused{Person: "alice"})
	}
	log.Now = now
	log.Add(&event.EpochBegun{Epoch: 1, Rules: 8, Person: "dave"})
	want := uint64(len(log.Events))
	log.Now = now.Add(statement.Day)
	log.Add(&event.StatementRefused{Person: "alice"})
	h := New(new(logtest.Leaves).Follow(log), ignore)
	must(t, h.CatchUp(t.Context()))
	if got := h.FirstAt(log.Now); got != want {
		t.Errorf("the day after the restore begins at event %d, want %d", got, want)
	}
}
