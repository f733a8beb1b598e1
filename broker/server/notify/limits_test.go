package notify

import (
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// What does not fit into the queue waits in the log, and comes when there is room.
func TestNoNotificationIsLostWhenTheQueueIsFull(t *testing.T) {
	q := newTestQueue(t, Destination{})
	q.waiting = make([]message, maxWaiting)
	q.request("the one that waits in the log")
	q.leaves.Follow(q.log)
	if err := q.History.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	q.fill()
	if len(q.waiting) != maxWaiting {
		t.Fatalf("%d messages wait", len(q.waiting))
	}
	q.waiting = nil
	q.wantAfter(t, 0, "the one that waits in the log")
}

func TestListOfUndeliveredMessagesKeepsOnlyNewest(t *testing.T) {
	q := newTestQueue(t, Destination{})
	q.Log = slog.New(slog.DiscardHandler)
	batch := make([]message, maxGivenUp+1)
	for n := range batch {
		batch[n].ID = strconv.Itoa(n)
	}
	q.finish(batch, errors.New("refused"))
	if d := q.cursors.copy()["a"]; d.Lost != maxGivenUp+1 || len(d.GivenUp) != maxGivenUp || d.GivenUp[0].ID != "1" {
		t.Errorf("%d are counted and %d listed", d.Lost, len(d.GivenUp))
	}
}

func TestOneUserCannotFillNotificationQueue(t *testing.T) {
	for sentence, c := range map[string]struct {
		giveUp time.Duration
		lost   int
	}{"an address": {time.Hour, 10}, "a feed": {0, 0}} {
		q := newTestQueue(t, Destination{})
		q.Log = slog.New(slog.DiscardHandler)
		q.giveUp = c.giveUp
		q.waiting = slices.Repeat([]message{{Event: summary.Event{Person: "alice"}}}, maxWaitingOfOne-1)
		for range 11 {
			q.request("again")
		}
		q.log.AddRequest("erin", "db-admin", "db1", "", "work")
		q.log.Open(q.log.AddRequest("alice", "web-deploy", "web1", "", "nobody approves this"))
		q.leaves.Follow(q.log)
		if err := q.History.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		q.severity = policy.Info
		q.fill()
		waits := func(person statement.Person, kind broker.EventKind) bool {
			return slices.ContainsFunc(q.waiting, func(m message) bool { return m.Person == person && m.Kind == kind })
		}
		if lost := int(q.cursors.copy()["a"].Lost); lost != c.lost || !waits("erin", "RequestFiled") ||
			!waits("alice", summary.KindAlert) {
			t.Errorf("%s: %d are given up, and %+v wait", sentence, lost, q.waiting[maxWaitingOfOne:])
		}
	}
}
