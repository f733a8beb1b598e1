package notify

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
)

// What does not fit into the queue waits in the log, and comes when there is room.
func TestAFullQueueLosesNothing(t *testing.T) {
	q := newTestQueue(t, Address{})
	q.waiting = make([]message, maxWaiting)
	q.ask("the one that waits in the log")
	q.leaves.Follow(q.log)
	if err := q.History.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	if q.fill(); len(q.waiting) != maxWaiting {
		t.Fatalf("%d messages wait", len(q.waiting))
	}
	q.waiting = nil
	q.after(t, 0, "the one that waits in the log")
}

func TestOnlyTheNewestGivenUpMessagesAreListed(t *testing.T) {
	q := newTestQueue(t, Address{})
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

func TestCallsThatNeverReturnAreLimited(t *testing.T) {
	var s service
	s.calls.Store(maxCalls)
	if err := s.send(context.Background(), nil); err == nil || !strings.Contains(err.Error(), "restart it") {
		t.Error(err)
	}
}
