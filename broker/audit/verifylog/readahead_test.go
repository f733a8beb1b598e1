package verifylog

import (
	"testing"

	"pim-ssh/broker/event"
)

func TestFewLargeEventsAreReadAhead(t *testing.T) {
	const events = 100
	leaf := make([]byte, 200_000) // a policy with 1 000 users
	var taken uint64
	ahead := readAhead{take: func(index uint64, held []byte, _ event.Event) {
		if index != taken || &held[0] == &leaf[0] {
			t.Fatalf("event %d is out of order, or keeps its bundle in memory", index)
		}
		taken++
	}}
	for index := range uint64(events) {
		ahead.add(index, leaf)
		if index > taken+40 {
			t.Fatalf("%d events are held", index-taken)
		}
	}
	ahead.advance(0)
	if taken != events {
		t.Errorf("%d events were passed on, want %d", taken, events)
	}
}
