package event_test

import (
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestBackgroundVerificationKeepsOrderAndSkipsUnneededEvents(t *testing.T) {
	d := brokertest.New(t, nil)
	key := brokertest.Key(t)
	var events []event.Event
	for i := range 200 {
		proof := d.SignRequest("alice", "db-admin", "db1", statement.Seconds(600+i), key, nil)
		events = append(events, &event.RequestFiled{Header: event.Header{Index: uint64(i)}, Proof: proof})
	}
	isNeeded := func(e event.Event) bool { return e.Head().Index%3 == 0 }

	var got []event.Event
	for e := range event.VerifyAhead(slices.Values(events), isNeeded) {
		proof, _ := event.ProofOf(e)
		if isCached := statement.Remembered(proof) != nil; isCached != isNeeded(e) {
			t.Errorf("event %d: cached is %t, want %t", e.Head().Index, isCached, isNeeded(e))
		}
		got = append(got, e)
	}
	if !slices.Equal(got, events) {
		t.Errorf("got %d events, want the same %d in their order", len(got), len(events))
	}
}

func TestBackgroundVerificationStopsReadingSoonAfterCallerStops(t *testing.T) {
	const total = 10_000
	read := 0
	events := func(yield func(event.Event) bool) {
		for read < total && yield(&event.GrantLapsed{}) {
			read++
		}
	}

	for range event.VerifyAhead(events, func(event.Event) bool { return true }) {
		break
	}
	if read > 100 {
		t.Errorf("the caller took one event, but %d of %d were read", read, total)
	}
}
