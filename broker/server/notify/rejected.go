package notify

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
)

// kindRejected is the kind of the placeholder row that a SIEM gets instead of a row that it rejected.
const kindRejected broker.EventKind = "RowRejected"

// passRejected gets the queue past a batch that a SIEM rejected. Each call halves the batch size, until only the bad
// row is left.
//
// It then sends a harmless placeholder row as a test, and drops the bad row only if the SIEM accepts the placeholder.
// Without that test, a misconfigured SIEM that rejects everything would make us drop every row.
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

// lastTries is how many times a rejected row is retried before it is dropped. These tries come after the SIEM has
// accepted a harmless test row, which suggests that the rejected row is at fault. But the SIEM may just have been
// repaired in between, or may have several servers of which only some work.
const lastTries = 3

func (q *queue) sendAgain(ctx context.Context, row []message) (err error) {
	for range lastTries {
		if _, err = q.sendInTime(ctx, row); !errors.Is(err, errRejected) {
			break
		}
	}
	return err
}

// widen doubles a reduced batch size after a successful delivery.
func (q *queue) widen() {
	q.narrowed *= 2
	if q.narrowed >= q.batch {
		q.narrowed = 0
	}
}

// noteFor returns the placeholder for a rejected row. It contains no text from users or hosts.
func noteFor(m message) message {
	m.Event = summary.Event{ID: m.ID + "/rejected", Index: m.Index, At: m.At, Kind: kindRejected,
		Detail: string(m.Kind), Severity: policy.Warning, What: fmt.Sprintf("this receiver rejected the row %s", m.ID),
		Next: "pim-ssh alerts notify status"}
	return m
}
