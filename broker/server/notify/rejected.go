package notify

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/summary"
)

// kindRejected is the kind of the note that a feed's receiver gets in place of a row that it rejects.
const kindRejected broker.EventKind = "RowRejected"

// passRejected takes a feed one step past a row among these that its receiver rejects. It halves the batch until that
// row is alone. The row is given up only once the receiver has taken a note in its place: one that rejects the note
// too is set up wrongly, and would otherwise lose every row.
func (q *queue) passRejected(ctx context.Context, batch []message) {
	if len(batch) > 1 {
		q.narrowed = len(batch) / 2
		return
	}
	_, err := q.sendInTime(ctx, []message{noteFor(batch[0])})
	if err == nil {
		if err = q.sendAgain(ctx, batch); err == nil || errors.Is(err, errRejected) {
			q.remove(batch, err)
			return
		}
	}
	if ctx.Err() == nil {
		q.retryLater(batch[0].recipient(), err)
	}
}

// lastTries is how often a row is sent again after its note was taken. The receiver may have been mended between the
// two, or be several servers of which some work.
const lastTries = 3

func (q *queue) sendAgain(ctx context.Context, row []message) (err error) {
	for range lastTries {
		if _, err = q.sendInTime(ctx, row); !errors.Is(err, errRejected) {
			break
		}
	}
	return err
}

// widen lets batches grow back after one was taken.
func (q *queue) widen() {
	q.narrowed *= 2
	if q.narrowed >= q.batch {
		q.narrowed = 0
	}
}

// noteFor returns a row that says that another was rejected. It has no text of people or hosts.
func noteFor(m message) message {
	m.Event = summary.Event{ID: m.ID + "/rejected", Index: m.Index, At: m.At, Kind: kindRejected,
		Detail: string(m.Kind), Severity: policy.Warning, What: fmt.Sprintf("this receiver rejected the row %s", m.ID),
		Next: "pim-ssh alerts notify status"}
	return m
}
