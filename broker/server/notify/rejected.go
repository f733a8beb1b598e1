package notify

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/summary"
)

// kindRejected is the kind of the placeholder row that a SIEM gets instead of a row that it rejected.
const kindRejected broker.EventKind = "RowRejected"

// passRejected handles a batch that a SIEM rejected. Each call halves the batch size, until the bad row is isolated.
// That row is dropped only after the SIEM has accepted a placeholder for it. A SIEM that also rejects the placeholder
// is misconfigured, and would otherwise lose every row.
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

// lastTries is how many times a rejected row is retried after its placeholder was accepted. The receiver may have been
// fixed in the meantime, or may consist of several servers of which only some work.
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
